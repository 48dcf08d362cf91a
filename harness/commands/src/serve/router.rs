//! The routes of the server.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;

use axum::Router;
use axum::extract::{Path as UrlPath, RawQuery, Request, State};
use axum::http::{HeaderValue, StatusCode, header};
use axum::middleware::{self, Next};
use axum::response::{IntoResponse, Redirect, Response};
use axum::routing::get;
use campaign::comparison::{self, Group};
use campaign::executor::file_tree::entries;
use campaign::executor::folder::INDEX;
use campaign::render::page::encode_path;
use maud::html;
use parking_lot::Mutex;
use tokio::sync::Semaphore;

use super::files::{self, HTML, NotServed};
use crate::site::listing::Listing;
use crate::site::page::{self, Edition};
use crate::site::{REPORT, RUN_LIST, Site};

/// Maximum number of concurrent comparisons, because each reads whole histories.
const COMPARISONS_MAX: usize = 1;
/// Maximum number of runs on one side of a comparison. Further runs are ignored.
const COMPARED_RUNS_MAX: usize = 250;

/// The folders of all campaigns with their modification times, which change whenever a record is replaced.
type Stamp = Vec<(PathBuf, Option<SystemTime>)>;

struct Served {
    root: PathBuf,
    site: Mutex<Option<(Stamp, Arc<Site>)>>,
    listing: Mutex<Listing>,
    comparisons: Semaphore,
}

/// All routes. `root` must not contain links.
pub(super) fn router(root: PathBuf, port: u16) -> Router {
    let served = Arc::new(Served {
        root,
        site: Mutex::default(),
        listing: Mutex::default(),
        comparisons: Semaphore::new(COMPARISONS_MAX),
    });
    Router::new()
        .route("/", get(async |state| file(state, UrlPath(INDEX.to_owned())).await))
        .route("/compare", get(compare))
        .route("/{*path}", get(file))
        .layer(middleware::from_fn(move |request, next| guard(port, request, next)))
        .with_state(served)
}

/// Refuses requests that do not address the server by a loopback name. Another website could
/// otherwise direct a visitor's browser here, by a name that resolves to the loopback address.
async fn guard(port: u16, request: Request, next: Next) -> Response {
    let host = request.headers().get(header::HOST).and_then(|host| host.to_str().ok());
    let names = [format!("127.0.0.1:{port}"), format!("localhost:{port}")];
    if !host.is_some_and(|host| names.iter().any(|name| name == host)) {
        return problem(StatusCode::FORBIDDEN, "this server answers requests to 127.0.0.1 only");
    }
    let mut response = next.run(request).await;
    let headers = response.headers_mut();
    headers.insert(header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    headers.insert(header::X_FRAME_OPTIONS, HeaderValue::from_static("DENY"));
    headers.insert(header::REFERRER_POLICY, HeaderValue::from_static("no-referrer"));
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    // Each page also has a policy of its own, which may be stricter.
    headers.insert(
        header::CONTENT_SECURITY_POLICY,
        HeaderValue::from_static(
            "default-src 'none'; style-src 'unsafe-inline'; script-src 'unsafe-inline'; img-src \
            data:; form-action 'self'; base-uri 'none'",
        ),
    );
    response
}

async fn file(State(served): State<Arc<Served>>, UrlPath(path): UrlPath<String>) -> Response {
    blocking(move || served.show(&path)).await
}

async fn compare(State(served): State<Arc<Served>>, RawQuery(query): RawQuery) -> Response {
    let Ok(_permit) = served.comparisons.acquire().await else {
        return problem(StatusCode::SERVICE_UNAVAILABLE, "the server is shutting down");
    };
    let served = served.clone();
    blocking(move || {
        let group = |side| group(&served.root, query.as_deref().unwrap_or_default(), side);
        Ok(match group("a").and_then(|a| Ok((a, group("b")?))) {
            Ok((a, b)) => {
                let page = comparison::render(&comparison::compare_groups(&a, &b));
                served.publish(&*served.site()?, "compare", &page)
            }
            Err(why) => problem(StatusCode::BAD_REQUEST, &why),
        })
    })
    .await
}

/// The runs that a query such as `a=RUN&a=RUN&b=RUN` selects for one side.
fn group(root: &Path, query: &str, side: &str) -> Result<Group, String> {
    let mut folders = Vec::new();
    let mut names = Vec::new();
    let paths = form_urlencoded::parse(query.as_bytes()).filter(|(name, _)| name == side);
    for (_, path) in paths.take(COMPARED_RUNS_MAX) {
        folders.push(files::resolve(root, &path).map_err(|error| format!("{path}: {error}"))?);
        names.push(path.into_owned());
    }
    let letter = side.to_uppercase();
    if folders.is_empty() {
        return Err(format!("select a run for side {letter}"));
    }
    let name = match names.as_slice() {
        [only] => only.clone(),
        _ => format!("side {letter}"),
    };
    Group::of(name, &folders).map_err(|error| error.to_string())
}

impl Served {
    /// The site, which is read again if a campaign has changed.
    fn site(&self) -> anyhow::Result<Arc<Site>> {
        let folders =
            |folder: &PathBuf| entries(folder, std::fs::FileType::is_dir).unwrap_or_default();
        let stamp = Stamp::from_iter(folders(&self.root).iter().flat_map(folders).map(|folder| {
            let modified = folder.metadata().and_then(|metadata| metadata.modified()).ok();
            (folder, modified)
        }));
        let mut known = self.site.lock();
        if let Some((_, site)) = known.as_ref().filter(|(read, _)| *read == stamp) {
            return Ok(site.clone());
        }
        Ok(known.insert((stamp, Arc::new(Site::read(&self.root)?))).1.clone())
    }

    fn show(&self, path: &str) -> anyhow::Result<Response> {
        let stored = match files::find(&self.root, path) {
            Ok((file, content)) if content != HTML => {
                return Ok(
                    ([(header::CONTENT_TYPE, content)], std::fs::read(file)?).into_response()
                );
            }
            stored => stored,
        };
        let site = self.site()?;
        let runs = || self.listing.lock().read(&self.root);
        let page = match (path, site.rendered(path), stored) {
            (INDEX, ..) => page::start(&site, &runs(), Edition::Served),
            (RUN_LIST, ..) => page::run_list(&site, &runs(), Edition::Served),
            (_, Some(page), _) if path.ends_with(".html") => page.to_owned(),
            (.., Ok((file, _))) => String::from_utf8_lossy_owned(std::fs::read(file)?),
            (.., Err(error)) => {
                return Ok(self.page_of_folder(path).unwrap_or_else(|| refusal(&error)));
            }
        };
        Ok(self.publish(&site, path, &page))
    }

    /// Redirects from a folder, such as `latest`, to its page.
    fn page_of_folder(&self, path: &str) -> Option<Response> {
        let find = |name| files::find(&self.root, &format!("{path}/{name}")).ok();
        let (file, _) = [INDEX, REPORT].into_iter().find_map(find)?;
        let page = encode_path(file.strip_prefix(&self.root).ok()?.to_str()?);
        Some(Redirect::to(&format!("/{page}")).into_response())
    }

    fn publish(&self, site: &Site, path: &str, page: &str) -> Response {
        html(
            StatusCode::OK,
            site.publish(path, page, &|path| files::find(&self.root, path).is_ok()),
        )
    }
}

async fn blocking(work: impl FnOnce() -> anyhow::Result<Response> + Send + 'static) -> Response {
    match tokio::task::spawn_blocking(work).await {
        Ok(Ok(response)) => response,
        Ok(Err(error)) => problem(StatusCode::INTERNAL_SERVER_ERROR, &format!("{error:#}")),
        Err(_) => {
            problem(StatusCode::INTERNAL_SERVER_ERROR, "the server failed to render this page")
        }
    }
}

fn refusal(error: &NotServed) -> Response {
    let status = match error {
        NotServed::Missing => StatusCode::NOT_FOUND,
        NotServed::TooLarge => StatusCode::PAYLOAD_TOO_LARGE,
        NotServed::Read(_) => StatusCode::INTERNAL_SERVER_ERROR,
    };
    problem(status, &error.to_string())
}

fn html(status: StatusCode, page: String) -> Response {
    (status, [(header::CONTENT_TYPE, HTML)], page).into_response()
}

fn problem(status: StatusCode, what: &str) -> Response {
    let text = html! { (report::words::capitalise(what)) ". " a href="/" { "All results" } };
    html(status, page::notice(status.canonical_reason().unwrap_or("Problem"), text))
}
