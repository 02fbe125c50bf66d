//! The program and the library, used as a user would.

mod cli;
mod demo;
mod embed;
mod serve;
mod shop;
mod stores;
mod testing;
