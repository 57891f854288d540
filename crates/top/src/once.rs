//! `stint top --once`: one snapshot as plain text.

use crate::app::{App, Now, Query};
use crate::error::Error;
use crate::filter::Filter;
use crate::screen::Tab;
use crate::source::{self, Fetcher};
use crate::{Options, draw, limits};

/// Fetches everything once and renders all tabs for a terminal of the given width.
///
/// # Errors
/// [`Error::Cluster`] if the cluster does not respond.
pub async fn once(options: &Options, columns: u16) -> Result<String, Error> {
    let (user, may_change) = source::whoami(options).await?;
    let mut app = App::new(user, may_change, false, Now::read());
    let mut fetcher = Fetcher::open(options).await?;
    for tab in Tab::ALL {
        let query = Query {
            tab,
            filter: Filter::default(),
            limit: if tab == Tab::Workers { 0 } else { limits::JOBS_STEP },
            job: None,
            output: None,
        };
        for update in fetcher.fetch(&query).await? {
            app.apply(update);
        }
    }
    app.apply(fetcher.status(true).await?);
    app.apply(fetcher.statistics().await?);
    app.note = None;
    app.tick(Now::read());
    let columns = columns.max(limits::COLUMNS_MIN);
    Ok(draw::as_text(&mut app, columns))
}
