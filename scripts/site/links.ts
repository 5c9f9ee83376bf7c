/** Checks the links of the built site. VitePress's own check ignores anchors, the sidebar and what a page loads. */

/** Returns the broken links and whatever a page loads from another host. `files` maps each file's URL path to its HTML. */
export function checkSiteLinks(files: ReadonlyMap<string, string>): string[] {
  const site = 'http://site.invalid'
  const problems = new Set<string>()
  for (const [page, html] of files) {
    for (const [, tag, link] of html.matchAll(/<(a|img|link|script)\b[^>]*? (?:href|src)="([^"]*)"/g)) {
      const { origin, protocol, pathname, hash } = new URL(link!, site + page)
      if (origin !== site) {
        if (tag !== 'a' && protocol !== 'data:') problems.add(`${page} loads ${link} from another host`)
        continue
      }
      const target = files.get(pathname.replace(/\/$/, '/index.html'))
      if (target === undefined) problems.add(`${page} links to ${link}, which does not exist`)
      else if (hash !== '' && !target.includes(` id="${decodeURIComponent(hash.slice(1))}"`)) {
        problems.add(`${page} links to ${link}, but there is no such heading`)
      }
    }
  }
  return [...problems]
}
