//! The main loop of the interactive view.

use crossterm::event::{Event, EventStream};
use futures_util::StreamExt as _;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::{Instant, MissedTickBehavior, interval_at};

use crate::app::{App, Now};
use crate::error::Error;
use crate::source::DataSource;
use crate::terminal::Screen;
use crate::{Options, draw, limits, source};

/// Runs the interactive view until the user quits or a signal arrives.
///
/// # Errors
/// [`Error::NoTerminal`] without a terminal, and [`Error::Cluster`] if the cluster does not respond at
/// startup. Later failures are shown on the screen.
///
/// # Panics
/// If a background task panics, so that the view does not silently go stale.
pub async fn run(options: &Options) -> Result<(), Error> {
    // Report authentication and connection errors normally, before taking over the terminal.
    let (user, may_change) = source::whoami(options).await?;
    let mut app = App::new(user, may_change, options.has_colours, Now::read());
    let mut screen = Screen::take()?;
    let (mut source, mut inbox) = DataSource::start(options, app.query()).await?;
    let mut keys = EventStream::new();
    let mut frames = interval_at(Instant::now(), limits::FRAME_INTERVAL);
    frames.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut ends = [
        signal(SignalKind::terminate())?,
        signal(SignalKind::hangup())?,
        signal(SignalKind::interrupt())?,
    ];
    let [terminate, hangup, interrupt] = &mut ends;
    while !app.should_quit {
        app.tick(Now::read());
        screen.terminal.draw(|frame| draw::draw(&mut app, frame.buffer_mut()))?;
        tokio::select! {
            event = keys.next() => match event {
                Some(Ok(Event::Key(event))) => {
                    app.tick(Now::read());
                    app.handle(event);
                }
                // The next iteration redraws at the new size.
                Some(Ok(Event::Resize(..) | Event::FocusGained | Event::FocusLost | Event::Mouse(_) | Event::Paste(_))) => {}
                Some(Err(error)) => return Err(error.into()),
                // The input is closed.
                None => return Ok(()),
            },
            update = inbox.recv() => {
                app.tick(Now::read());
                let mut next = update;
                for _ in 0..limits::UPDATES_PER_FRAME {
                    let Some(update) = next else { break };
                    app.apply(update);
                    next = inbox.try_recv().ok();
                }
            }
            () = source.join_next() => {}
            _ = frames.tick() => {}
            _ = terminate.recv() => return Ok(()),
            _ = hangup.recv() => return Ok(()),
            _ = interrupt.recv() => return Ok(()),
        }
        source.set_query(app.query());
        for operation in app.take_operations() {
            source.execute(operation);
        }
    }
    Ok(())
}
