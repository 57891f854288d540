//! `stint top --once`: one snapshot as plain text.

use ratatui::buffer::{Buffer, Cell};
use ratatui::layout::Rect;
use ratatui::text::Span;

use crate::app::{App, Now, Query, Tab};
use crate::error::Error;
use crate::filter::Filter;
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

/// Returns a buffer's lines without trailing spaces.
pub(crate) fn lines(buffer: &Buffer) -> Vec<String> {
    let Rect { width, height, .. } = buffer.area;
    let line = |y: u16| {
        let mut line = String::new();
        let mut x = 0;
        while let Some(symbol) = buffer.cell((x, y)).filter(|_| x < width).map(Cell::symbol) {
            line.push_str(symbol);
            // A wide character takes two cells, and the second is blank.
            x += u16::try_from(Span::raw(symbol).width()).unwrap_or(1).max(1);
        }
        line.trim_end().to_owned()
    };
    (0..height).map(line).collect()
}
