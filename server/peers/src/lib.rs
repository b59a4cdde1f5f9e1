//! Connections that Darter opens to other servers, outside of its cores.
