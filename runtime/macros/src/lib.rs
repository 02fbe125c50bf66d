//! Implements a trait that was declared with `#[async_trait]`, in a form that compiles faster.
//!
//! This crate is machinery of `leasehold`. Its items are hidden from the docs.
//!
//! `#[async_trait]` gives each method bounds such as `'life0: 'async_trait`. Under them rustc does not reuse its
//! proof that a type is `Send`, so each method walks through all fields of the engine again.
//! [`macro@async_impl`] moves the body into a function without bounds, which the trait's method only calls:
//!
//! ```text
//! fn cancel<'life0, 'call>(&'life0 self, args: Args) -> BoxFuture<'call, Outcome> where 'life0: 'call, Self: 'call {
//!     trait AsyncBody { fn cancel<'call>(&'call self, args: Args) -> BoxFuture<'call, Outcome>; }
//!     impl AsyncBody for EngineHandle { fn cancel<'call>(…) -> … { Box::pin(async move { … }) } }
//!     AsyncBody::cancel(self, args)
//! }
//! ```
//!
//! The local trait lets the body keep `self` and its name, which spans and backtraces show.

#![doc(hidden)]

use proc_macro::TokenStream;
use quote::{ToTokens, format_ident, quote};
use syn::visit_mut::{self, VisitMut};
use syn::{FnArg, ImplItem, ImplItemFn, ItemImpl, Lifetime, Pat, ReturnType, Signature, Type, TypeReference};
use syn::{parse_macro_input, parse_quote};

/// Takes the place of `#[async_trait]` on an `impl`. Neither the `impl` nor its async methods may be generic.
#[proc_macro_attribute]
pub fn async_impl(_: TokenStream, item: TokenStream) -> TokenStream {
    let mut block = parse_macro_input!(item as ItemImpl);
    for item in &mut block.items {
        if let ImplItem::Fn(method) = item
            && method.sig.asyncness.is_some()
        {
            *method = split(method, &block.self_ty);
        }
    }
    block.into_token_stream().into()
}

/// Returns the trait's method, with the function that holds its body inside.
fn split(method: &ImplItemFn, self_type: &Type) -> ImplItemFn {
    let ImplItemFn { attrs, sig, block, .. } = method;
    let output = match &sig.output {
        ReturnType::Default => quote!(()),
        ReturnType::Type(_, output) => quote!(#output),
    };
    let mut signature = sig.clone();
    signature.asyncness = None;
    signature.output = parse_quote!(-> std::pin::Pin<Box<dyn Future<Output = #output> + Send + 'call>>);

    // Give each argument a plain name, so that the trait's method can pass it on. The body then binds the original
    // pattern. An argument that has no name, or an unused one, is named after its position.
    let mut arguments = Vec::new();
    // As in an `async fn`, the future owns each whole argument until it ends.
    let mut bindings = Vec::new();
    for (position, input) in signature.inputs.iter_mut().enumerate() {
        match input {
            FnArg::Receiver(receiver) => arguments.push(receiver.self_token.into()),
            FnArg::Typed(typed) => {
                let pattern = &typed.pat;
                let numbered = format_ident!("argument{position}");
                let (name, binding) = match &**pattern {
                    Pat::Ident(named) if named.ident.to_string().starts_with('_') => (numbered, quote!(_)),
                    Pat::Ident(named) => (named.ident.clone(), quote!(#pattern)),
                    _ => (numbered, quote!(#pattern)),
                };
                bindings.push(quote!(let #name = #name; let #binding = #name;));
                *typed.pat = parse_quote!(#name);
                arguments.push(name);
            }
        }
    }

    let outer = with_bounds(signature.clone());
    let inner = without_bounds(signature);
    let name = &sig.ident;
    let statements = &block.stmts;
    parse_quote! {
        #outer {
            trait AsyncBody {
                #inner;
            }
            impl AsyncBody for #self_type {
                #(#attrs)*
                #inner {
                    Box::pin(async move {
                        // Gives the block its type before the body's first `return` or `?` needs it.
                        if let Some(output) = None::<#output> {
                            return output;
                        }
                        #(#bindings)*
                        #(#statements)*
                    })
                }
            }
            AsyncBody::#name(#(#arguments),*)
        }
    }
}

/// Gives each reference a lifetime of its own that outlives `'call`, as the trait's declaration does.
fn with_bounds(mut signature: Signature) -> Signature {
    let mut lifetimes = Vec::new();
    let span = signature.ident.span();
    name_lifetimes(&mut signature, &mut || {
        let lifetime = Lifetime::new(&format!("'life{}", lifetimes.len()), span);
        lifetimes.push(lifetime.clone());
        lifetime
    });
    signature.generics = parse_quote!(<#(#lifetimes,)* 'call>);
    signature.generics.where_clause = Some(parse_quote!(where #(#lifetimes: 'call,)* Self: 'call));
    signature
}

/// Gives all references the lifetime `'call`.
fn without_bounds(mut signature: Signature) -> Signature {
    name_lifetimes(&mut signature, &mut || parse_quote!('call));
    signature.generics = parse_quote!(<'call>);
    signature
}

/// Replaces each elided lifetime of the arguments by the result of `next`.
fn name_lifetimes(signature: &mut Signature, next: &mut dyn FnMut() -> Lifetime) {
    for input in &mut signature.inputs {
        match input {
            FnArg::Receiver(receiver) => {
                if let syn::ReceiverKind::Reference(_, lifetime, _) = &mut receiver.kind {
                    *lifetime = Some(next());
                }
            }
            FnArg::Typed(typed) => ElidedLifetimes(next).visit_type_mut(&mut typed.ty),
        }
    }
}

struct ElidedLifetimes<'a>(&'a mut dyn FnMut() -> Lifetime);

impl VisitMut for ElidedLifetimes<'_> {
    fn visit_type_reference_mut(&mut self, reference: &mut TypeReference) {
        reference.lifetime.get_or_insert_with(&mut self.0);
        visit_mut::visit_type_reference_mut(self, reference);
    }

    fn visit_lifetime_mut(&mut self, lifetime: &mut Lifetime) {
        if lifetime.ident == "_" {
            *lifetime = self.0();
        }
    }
}
