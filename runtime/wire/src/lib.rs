//! The requests and answers of the HTTP API, shared by server and client.
