//! Pages of the manual that the program serves or prints. They are embedded, except that a debug build in this
//! checkout reads them when asked, so that editing a page compiles nothing (`src/build.rs`).

use std::borrow::Cow;
use std::io;

#[derive(Debug, Clone, Copy)]
pub(crate) struct Page {
    /// Relative to `docs/`.
    pub(crate) path: &'static str,
    #[cfg(not(pages_on_disk))]
    pub(crate) embedded: &'static str,
}

/// The [`Page`] at this path.
macro_rules! page {
    ($path:literal) => {
        $crate::util::manual::Page {
            path: $path,
            #[cfg(not(pages_on_disk))]
            embedded: include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/docs/", $path)),
        }
    };
}
pub(crate) use page;

impl Page {
    #[cfg(not(pages_on_disk))]
    pub(crate) fn text(self) -> io::Result<Cow<'static, str>> {
        Ok(self.embedded.into())
    }

    #[cfg(pages_on_disk)]
    pub(crate) fn text(self) -> io::Result<Cow<'static, str>> {
        let file = format!("{}/docs/{}", env!("CARGO_MANIFEST_DIR"), self.path);
        std::fs::read_to_string(&file).map(Cow::Owned).map_err(|e| {
            io::Error::new(e.kind(), format!("this debug build cannot read {file}: {e}; use a release build"))
        })
    }
}
