/**
 * Which files of the repository the site shows, and under which paths. The site has the repository's layout, so relative
 * links work in both. It also shows the files that pages link to, such as the examples, since it links to no other host.
 */
import { globSync, readFileSync, statSync } from 'node:fs'
import path from 'node:path'

export const root = path.resolve(import.meta.dirname, '../..')

const PAGES = ['*.md', 'docs/**/*.md', '{bench,jepsen-lite}/*.md', 'examples/{,*/}README.md']

/** Returns the Markdown files. Like all paths here, theirs start at the root of the repository, and have `/`. */
export function listPages(): string[] {
  return filesMatching(PAGES)
}

function filesMatching(patterns: readonly string[]): string[] {
  return globSync(patterns, { cwd: root })
    .map((file) => file.replaceAll(path.sep, '/'))
    .sort()
}

export function read(file: string): string {
  return readFileSync(path.join(root, file), 'utf8')
}

export function titleOf(page: string): string {
  const title = /^# (.*)$/m.exec(read(page))?.[1]
  if (title === undefined) throw new Error(`${page} has no title`)
  return title.replaceAll('`', '')
}

/** Returns the file that a link on this page leads to, or undefined for a URL or a link within the page. */
export function targetOf(page: string, link: string): string | undefined {
  if (/^(#|[a-z]+:)/.test(link)) return undefined
  return path.posix.join(path.posix.dirname(page), link.replace(/\/?(#.*)?$/, ''))
}

/** Returns the files that `markdown`, which is a part of this page, links to. */
export function linkedFiles(page: string, markdown = read(page)): string[] {
  const prose = markdown.replaceAll(/^ *```.*?^ *```$|`[^`\n]*`/gms, '')
  return [...prose.matchAll(/\]\(([^)\s]+)\)/g)].flatMap(([, link]) => targetOf(page, link!) ?? [])
}

/** Whether the site serves the file as it is. */
export function isAsset(file: string): boolean {
  return /\.(png|svg|json)$/.test(file)
}

/** Returns the path of the file among the site's sources. */
export function sitePathOf(file: string): string {
  if (isAsset(file)) return file
  if (file.endsWith('.md')) return file.replace(/(^|\/)README\.md$/, '$1index.md')
  return `${file.replaceAll('.', '-')}.md`
}

/** Returns the Markdown of a page, or a listing of a source file or of a folder's files. */
export function markdownOf(file: string): string {
  if (file.endsWith('.md')) return read(file).replaceAll(/^<!--.*-->$/gm, '')
  const listing = (each: string) => `\`\`\`\`${path.extname(each).slice(1)}\n${read(each)}\`\`\`\`\n`
  const parts = statSync(path.join(root, file)).isDirectory()
    ? filesMatching([`${file}/*.*`]).map((each) => `## ${path.basename(each)}\n\n${listing(each)}`)
    : [listing(file)]
  return [`# ${file}\n`, ...parts].join('\n')
}
