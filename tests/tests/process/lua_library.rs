//! Calls the functions that scripts see with generated arguments. `FUZZ_ITERATIONS` sets the
//! number of calls, and `FUZZ_SEED` the seed.

use darter_tests::real::crowd::{flush, number};
use darter_tests::real::{Client, Server};
use engine::random::Random;

/// Numbers that are small after they are cut to 32 bits.
const SMALL: &str = "0;1;1;2;2;3;5;9;33;256;-1;-2;-7;0.5;-0.5;2.9;'2';2^32;2^32+2;-2^32-1;2^53";
const EXTREME: &str =
    "7999;8001;2^31-1;2^31;2^31+1;-2^31;-2^31-1;2^63;-2^63;2^64;1e308;1/0;-1/0;0/0";
const TABLES: &str = "{};{1,2,3};{'b','a',nil,'c'};{3,'a',{}};{a='x',b=false,ab={},[1]=7};{[0]=1,[-1]=2};\
    {[2^31-1]=1,[-2^31]=2};{{},{{}}};setmetatable({},{__index=function(_,k) return k end});_G;redis;string;getmetatable('')";
const FUNCTIONS: &str = "function() end;function(...) return ... end;function() return true end;function() error('x') end;\
    function(a,b) return a%4<b%4 end;function(a,b) return a%4<b%4 end;function(a,b) return a<=b end;rawequal;type;\
    function(...) return coroutine.yield(...) end";
const OTHERS: &str = "nil;true;false;cjson.null;coroutine.create(function(...) return coroutine.yield(...) end);\
    'get';'set';'eval';'sort';'#';'step';'setpause';'setstepmul';{verbatim_string={format='',string='x'}};{double=0/0};\
    {map={[{}]=1}};{set={1}};{err=1};{big_number='x'}";
/// Pieces of string literals.
const TEXT: &str = r"a;a;a;b;b;ab;A;1; ;(;);];-;%;^;\0;\11;\200";
const PATTERN: &str = r"a;b;.;.;.-;a*;%a+;(.);(a*);(%w-);(;);();*;+;-;?;^;$;%;%1;%2;%0;%A;%s;%S;%d;%p;%c;%l;%u;%x;%z;%q;%b();%baa;%b;%f;%f[%a];%f[%z];[;];[^;[ab];[^a];[]];[a-];[%a-];[!-%%];[A-a];\0";
const FORMATS: [&str; 4] = [
    "%d;%s;%q;%c;%x;%99.99f;%-099.99d;%g;%.;%;%%",
    ">;<;!;!4;!1073741824;b;H;i0;i3;I32;i33;l;f;d;x;s;c0;c2;c2147483647;9999999999",
    r#"[;];{;};,;:;";"a";1;-;e999;0x;null;nan;\\;\\u;d800;dc00"#,
    r"\145;\129;\161;\192;\193;\203;\207;\211;\219;\221;\223;\255\255\255\255;\0;\1",
];

/// The functions that Darter replaces, with the usual types of their arguments; see [`argument`].
const REPLACED: &[(&str, &str)] = &[
    ("string.find", "spn"),
    ("string.find", "ssno"),
    ("string.match", "sp"),
    ("string.match", "spn"),
    ("all_matches", "sp"),
    ("string.gsub", "spp"),
    ("string.gsub", "spfn"),
    ("string.gsub", "spt"),
    ("string.rep", "sn"),
    ("unpack", "tnn"),
    ("table.insert", "ts"),
    ("table.insert", "tns"),
    ("table.remove", "tn"),
    ("table.sort", "t"),
    ("table.sort", "tf"),
    ("table.foreachi", "tf"),
    ("xpcall", "ff"),
    ("resume_twice", "fsn"),
    ("math.random", "nn"),
];

/// Runs `ARGV[1]` with the arguments `ARGV[2]`. Describes the results, and the first argument.
const DESCRIBE_CALL: &str = "
    local own = {}
    function own.all_matches(text, pattern)
        local found = {}
        for a, b in string.gmatch(text, pattern) do found[#found + 1] = a .. '/' .. (b or '') end
        return found
    end
    function own.resume_twice(f, ...) local resume = coroutine.wrap(f) return resume(...), resume(...) end
    local function show(value)
        if type(value) == 'string' or type(value) == 'number' then return value end
        if type(value) ~= 'table' then return type(value) == 'boolean' and tostring(value) or type(value) end
        local text = '{'
        for i = -9, 40 do text = text .. (rawget(value, i) == nil and '' or show(value[i])) .. ',' end
        return text
    end
    local f = own[ARGV[1]] or loadstring('return ' .. ARGV[1])()
    local function run(...) return {{pcall(function(...) return {f(...)} end, ...)}, (...)} end
    math.randomseed(1)
    return show(run(loadstring('return ' .. ARGV[2])()))";

/// Lists all functions, and fails if a read-only table has got an element.
const LIST_FUNCTIONS: &str = "
    local names = {}
    assert(table.maxn(getmetatable('')) == 0)
    for library, members in pairs(_G) do
        if type(members) == 'table' then
            assert(table.maxn(members) == 0, library)
            for name, member in pairs(members) do
                if type(member) == 'function' then names[#names + 1] = library .. '.' .. name end
            end
        end
    end
    table.sort(names)
    return {ok = table.concat(names, ';')}";

fn pick<'a>(random: &mut Random, list: &'a str) -> &'a str {
    let items: Vec<_> = list.split(';').collect();
    items[random.below(items.len() as u64) as usize]
}

fn literal(random: &mut Random, pieces: &str, most: u64) -> String {
    let pieces = (0..random.below(most + 1)).map(|_| format!("..'{}'", pick(random, pieces)));
    format!("''{}", pieces.collect::<String>())
}

/// An expression: a number, extreme number, string, pattern, encoded text, table, function or other.
fn argument(random: &mut Random, kind: char) -> String {
    let list = match kind {
        'n' => SMALL,
        'x' => EXTREME,
        's' => return literal(random, TEXT, 10),
        'p' => return literal(random, PATTERN, 4),
        'e' => {
            let pieces = FORMATS[random.below(4) as usize];
            return literal(random, pieces, 5);
        }
        't' if random.below(2) == 0 => {
            let numbers: Vec<_> = (0..random.below(30))
                .map(|_| random.below(50).to_string())
                .collect();
            return format!("{{{}}}", numbers.join(","));
        }
        't' => TABLES,
        'f' => FUNCTIONS,
        _ => OTHERS,
    };
    pick(random, list).to_owned()
}

fn any_argument(random: &mut Random, kinds: &[u8]) -> String {
    let kind = kinds[random.below(kinds.len() as u64) as usize];
    argument(random, kind.into())
}

fn eval(client: &mut Client, words: &[&str]) -> String {
    match client.queue_words(&[&["EVAL"], words].concat()).flush() {
        Ok(replies) => replies[0].to_string(),
        Err(error) => panic!("{error}: {words:?}"),
    }
}

fn connect(server: &Server) -> Client {
    Client::connect(server.address()).expect("the server accepts connections")
}

#[test]
#[ignore = "starts the server"]
fn no_argument_ends_the_server_or_changes_the_sandbox() {
    let (server, random) = (Server::start(1), &mut Random::new(number("FUZZ_SEED", 1)));
    let client = &mut connect(&server);
    flush(client.queue_words(&["HELLO", "3"]));
    let functions = eval(client, &[LIST_FUNCTIONS, "0"]);
    assert!(functions.contains(";struct.pack;"), "{functions}");
    for _ in 0..number("FUZZ_ITERATIONS", 4000) {
        let function = pick(random, &functions[1..]);
        let arguments = (0..random.below(5)).map(|at| match (function, at) {
            // These would run until they are killed.
            ("table.insert", 1) | ("_G.load", 0) => any_argument(random, b"nto"),
            ("string.rep", 1) => any_argument(random, b"nxto"),
            (_, 0) => any_argument(random, b"nxseettfo"),
            _ => any_argument(random, b"nnxxxspetfo"),
        });
        let call = format!(
            "return {{{function}({})}}",
            arguments.collect::<Vec<_>>().join(",")
        );
        let reply = eval(
            client,
            &[
                "return {xpcall(assert(loadstring(ARGV[1])), tostring)}",
                "0",
                &call,
            ],
        );
        assert!(!reply.starts_with('-'), "{call}: {reply}");
    }
    assert_eq!(eval(client, &[LIST_FUNCTIONS, "0"]), functions);
}

#[test]
#[ignore = "starts the server and redis-server"]
fn replaced_functions_have_the_results_of_redis() {
    let servers = [Server::start(1), Server::reference(&[])];
    let mut clients = servers.each_ref().map(connect);
    let random = &mut Random::new(number("FUZZ_SEED", 1));
    for _ in 0..number("FUZZ_ITERATIONS", 3000) {
        let (function, kinds) = REPLACED[random.below(REPLACED.len() as u64) as usize];
        let arguments = kinds.chars().map(|kind| match random.below(15) {
            0 => any_argument(random, b"ntfo"),
            _ => argument(random, kind),
        });
        // Older versions of Redis let scripts change the metatable of strings.
        let arguments = arguments
            .collect::<Vec<_>>()
            .join(",")
            .replace("getmetatable('')", "math");
        let words = [DESCRIBE_CALL, "0", function, &arguments];
        let [ours, theirs] = clients.each_mut().map(|client| eval(client, &words));
        assert!(
            !theirs.starts_with('-'),
            "{function}({arguments}): {theirs}"
        );
        assert_eq!(ours, theirs, "{function}({arguments})");
    }
}
