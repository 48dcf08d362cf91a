// Shows only the runs in which each word of the search begins a word, so that "valid" does not find "invalid".
const search = document.getElementById("search");
const words = (text) => text.toLowerCase().split(/[^\p{L}\p{N}]+/u).filter(Boolean);
const rows = [...document.querySelectorAll(".listing tbody tr")].map((row) => [row, " " + words(row.dataset.words).join(" ")]);
function filter() {
  const wanted = words(search.value);
  for (const [row, text] of rows) row.hidden = !wanted.every((word) => text.includes(" " + word));
  document.getElementById("matches").textContent = wanted.length ? `${rows.filter(([row]) => !row.hidden).length} of ${rows.length} match` : "";
}
search.addEventListener("input", filter);
// The browser restores the search when the reader comes back from a report.
addEventListener("pageshow", filter);
