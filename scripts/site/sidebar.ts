/**
 * The site's sidebar, by task. It follows the tables of the manual's index pages, so a page that is listed there needs
 * no second entry here.
 */
import path from 'node:path'
import { linkedFiles, listPages, read, sitePathOf, titleOf } from './pages.ts'

export interface SidebarItem {
  readonly text: string
  readonly link?: string
  readonly collapsed?: boolean
  readonly items?: readonly SidebarItem[]
}

/** Returns the sidebar for each prefix of a path. Throws if one of the pages is in none of them. */
export function makeSidebars(pages: readonly string[] = listPages()): Record<string, SidebarItem[]> {
  const forMaintainers = maintainersSidebar()
  const sidebars = { '/': usersSidebar(), '/docs/internals/': forMaintainers, '/CONTRIBUTING': forMaintainers }
  const listed = new Set(Object.values(sidebars).flat().flatMap(linksOf))
  const missing = pages.filter((page) => !listed.has(linkTo(page)))
  if (missing.length > 0) {
    throw new Error(
      `The sidebar lacks ${missing.join(', ')}. Link to it in a table of its folder's README.md, or add it to scripts/site/sidebar.ts`,
    )
  }
  return sidebars
}

function usersSidebar(): SidebarItem[] {
  const start = [
    item('README.md', 'What meshmq is'),
    item('docs/guide/tutorial.md'),
    item('docs/guide/concepts.md'),
    item('docs/README.md', 'Find a page'),
  ]
  const examples = linkedIn('examples/README.md', 'examples').map((file) =>
    item(file, file.split('/')[1]!.replace(/\.ts$/, '')),
  )
  return [
    { ...group('Get started', start), collapsed: false },
    group('Write a program', fromIndex('docs/guide/README.md', start)),
    group('Copy an example', [item('examples/README.md', 'Overview'), ...examples]),
    group('Move from another broker', itemsLinkedIn('docs/README.md', 'docs/migrate')),
    group('Run a cluster', fromIndex('docs/operations/README.md')),
    group('Upgrade', [
      item('CHANGELOG.md'),
      ...itemsLinkedIn('docs/operations/upgrade.md', 'docs/upgrade'),
      item('docs/COMPATIBILITY.md'),
      item('SECURITY.md'),
    ]),
    group('Look something up', [
      ...fromIndex('docs/reference/README.md'),
      item('docs/PROTOCOL.md', 'Wire protocol and formats'),
    ]),
    group('Look up the API', [
      item('docs/api/README.md', 'Overview'),
      ...itemsLinkedIn('docs/api/README.md', 'docs/api'),
    ]),
    group('Judge speed and safety', [
      item('bench/README.md'),
      ...itemsLinkedIn('bench/README.md', 'bench'),
      item('jepsen-lite/README.md'),
    ]),
  ]
}

function maintainersSidebar(): SidebarItem[] {
  const pagesIn = (folder: string) => listPages().filter((page) => path.posix.dirname(page) === folder)
  const internals = ['CONTRIBUTING.md', ...pagesIn('docs/internals')].map((page) => item(page))
  const decisions = pagesIn('docs/internals/adr').filter((page) => !page.endsWith('/README.md'))
  return [
    { ...group('For maintainers', internals), collapsed: false },
    group('Decisions', [item('docs/internals/adr/README.md', 'Overview'), ...decisions.map((page) => item(page))]),
  ]
}

/**
 * Each section of the index becomes a group, and so does each row of a table that links to several pages. A link in the
 * text counts only if neither a table nor `elsewhere` has its page.
 */
function fromIndex(index: string, elsewhere: readonly SidebarItem[] = []): SidebarItem[] {
  const itemsIn = (markdown: string) => itemsLinkedIn(index, path.posix.dirname(index), markdown)
  const rowsOf = (markdown: string): string[] => markdown.match(/^\| .*/gm) ?? []
  const placed = new Set([...elsewhere, ...rowsOf(read(index)).flatMap(itemsIn)].map(({ link }) => link))
  const fromRow = (row: string) => {
    const items = itemsIn(row)
    const subject = /^\| \[?([^|\]]*)/.exec(row)![1]!.trim()
    return items.length > 1 ? [group(subject, items)] : items
  }
  const sections = read(index)
    .split(/^(?=## )/m)
    .flatMap((section) => {
      const heading = /^## (.*)/.exec(section)?.[1]
      const items = [...itemsIn(section).filter(({ link }) => !placed.has(link)), ...rowsOf(section).flatMap(fromRow)]
      if (heading === undefined) return items
      return items.length === 0 ? [] : [group(heading, items)]
    })
  return [item(index, 'Overview'), ...sections]
}

function itemsLinkedIn(index: string, folder: string, markdown?: string): SidebarItem[] {
  const pages = linkedIn(index, folder, markdown).filter((file) => file.endsWith('.md'))
  return pages.map((page) => item(page))
}

/** Returns the files of the folder that the index links to as a whole. A link to a section lists no page. */
function linkedIn(index: string, folder: string, markdown = read(index)): string[] {
  const files = linkedFiles(index, markdown.replaceAll(/\]\([^)]*#[^)]*\)/g, ''))
  return [...new Set(files)].filter((file) => file.startsWith(`${folder}/`))
}

function group(text: string, items: readonly SidebarItem[]): SidebarItem {
  return { text, collapsed: true, items }
}

function item(file: string, text = titleOf(file)): SidebarItem {
  return { text, link: linkTo(file) }
}

export function linkTo(file: string): string {
  return `/${sitePathOf(file).replace(/(?<![^/])index\.md$|\.md$/, '')}`
}

function linksOf({ link, items = [] }: SidebarItem): string[] {
  return [...(link === undefined ? [] : [link]), ...items.flatMap(linksOf)]
}
