//! CONFIG REWRITE: core 0 writes the file, so that concurrent calls run one after the other.

use crate::commands::call::{Answered, Call, Done, Handler};
use crate::core::ServerCore;
use crate::core::context::CoreContext;
use crate::sessions::Connection;
use acl::file::declaration;
use acl::start::password;
use acl::users::Users;
use config::commands::ADMIN;
use config::load::Source;
use config::rewrite::{self, Extras, Fault};
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::head::{Head, Route};
use engine::command::row::{ON_ALL_NODES, row};
use engine::command::spec::{Arity, Command, Docs};
use engine::command::table::table;
use engine::order::ShardId;
use engine::resp::reply::ReplyWriter;

/// CONFIG REWRITE
pub(super) const REWRITE: Command = Command {
    tips: ON_ALL_NODES,
    ..row(
        Head::server("rewrite", Route::Local),
        &Handler(rewrite),
        Arity::Exactly(2),
        ADMIN,
        Docs::new(
            "server",
            "2.8.0",
            "O(1)",
            "Writes the current configuration to the configuration file",
        ),
    )
};

pub(super) fn rewrite(call: &mut Call<'_>, _: &Args<'_>, _: &mut ReplyWriter<'_>) -> Done {
    // No operator has asked to overwrite the file then.
    if is_part_of_role_change(call.connection) {
        return write_on_core_0(call, save_role);
    }
    rewrite_file(call, false)
}

/// True if a Sentinel sends this command as a part of a change of role.
///
/// Sentinels give their connections a name. As an ACL can deny that, their transaction is recognized, too.
pub(in crate::commands) fn is_part_of_role_change(client: &Connection) -> bool {
    let name = client.options.name();
    let is_queued_at = |place: usize, name: &str| {
        let command = client.transaction.running_command(place);
        command.is_some() && command == table().by_original_name(name.as_bytes())
    };
    name.starts_with(b"sentinel-") && name.ends_with(b"-cmd")
        || (is_queued_at(0, "slaveof") || is_queued_at(0, "replicaof"))
            && is_queued_at(1, "config|rewrite")
}

fn save_role(context: &CoreContext) -> Result<(), Fault> {
    let source = &context.process.instance.source;
    logged(source, rewrite::save_role(&context.settings, source))
}

/// Asks core 0 to write the file, see [`rewrite_configuration`].
pub(in crate::commands) fn rewrite_file(call: &mut Call<'_>, everything: bool) -> Done {
    write_on_core_0(call, move |context| {
        rewrite_configuration(context, everything)
    })
}

fn write_on_core_0(
    call: &mut Call<'_>,
    write: impl Fn(&CoreContext) -> Result<(), Fault> + Clone + Send + 'static,
) -> Done {
    let write = move |core: &mut ServerCore| write(&core.context);
    let (context, waiting) = (&mut call.core.context, call.waiting);
    context.ask_one(ShardId(0), write, move |core, written| match written {
        Ok(()) => core.reply_ok(waiting),
        Err(fault) => core.reply_to(waiting, |_, _| Err(CommandError::with(fault.to_string()))),
    });
    Ok(Answered::Later)
}

/// Writes the configuration file. With `everything`, it includes parameters that have their default value. To be called on
/// core 0 only.
///
/// # Errors
/// [`Fault`]; the file is unchanged.
pub(crate) fn rewrite_configuration(context: &CoreContext, everything: bool) -> Result<(), Fault> {
    debug_assert_eq!(
        context.me(),
        ShardId(0),
        "only core 0 writes the configuration file"
    );
    let extras = Extras {
        users: Some(declared_users(context)),
        everything,
    };
    let source = &context.process.instance.source;
    logged(source, rewrite::rewrite(&context.settings, source, &extras))
}

fn logged(source: &Source, written: Result<(), Fault>) -> Result<(), Fault> {
    let file = source.path().map(|path| path.display().to_string());
    match &written {
        Ok(()) => tracing::info!(file, "CONFIG REWRITE executed with success."),
        Err(fault) => tracing::warn!(file, "CONFIG REWRITE failed: {fault}"),
    }
    written
}

/// The users in the format of the configuration file, without the leading word `user`. The default user is left out while it follows
/// from `requirepass`: its line would cancel a later edit of that parameter.
pub(crate) fn declared_users(context: &CoreContext) -> Vec<Vec<u8>> {
    let implied = declaration(Users::new(password(&context.settings)).default_user());
    let declarations = context.users.users.iter().map(|user| declaration(user));
    declarations.filter(|line| *line != implied).collect()
}
