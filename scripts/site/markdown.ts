/** Makes VitePress render the pages as GitHub does, so that they need no syntax of its own. */
import path from 'node:path'
import { isAsset, sitePathOf, targetOf } from './pages.ts'

/** The parts of markdown-it that are used here. Its own types are installed only with VitePress. */
export interface Markdown {
  readonly core: { readonly ruler: { push(name: string, rule: (state: State) => void): void } }
  readonly renderer: { render(...args: unknown[]): string }
  disable(rule: string): void
  render(source: string, page: PageInfo): string
}

export interface PageInfo {
  readonly relativePath: string
}

interface State {
  readonly tokens: readonly Token[]
  readonly env: PageInfo
}

interface Token {
  readonly type: string
  readonly content: string
  readonly children: readonly Token[] | null
  attrGet(name: string): string | null
  attrSet(name: string, value: string): void
}

export const markdownOptions = {
  html: false,
  linkify: false,
  attrs: { disable: true },
  anchor: { slugify: anchorOf },
  config(markdown: Markdown): void {
    markdown.disable('emoji')
    markdown.core.ruler.push('links', rewriteLinks)
    markdown.core.ruler.push('rows', nameRows)
    // Vue would evaluate the `{{sub}}` of a permission.
    const render = markdown.renderer.render.bind(markdown.renderer)
    markdown.renderer.render = (...args) => render(...args).replaceAll('{{', '&#123;&#123;')
  },
}

/** GitHub's anchor for a heading. */
function anchorOf(heading: string): string {
  return heading
    .toLowerCase()
    .replaceAll(/[^\p{L}\p{N}\s_-]/gu, '')
    .replaceAll(' ', '-')
}

function rewriteLinks({ tokens, env }: State): void {
  const links = tokens.flatMap(({ children }) => children ?? []).filter(({ type }) => type === 'link_open')
  for (const link of links) {
    const href = link.attrGet('href')!
    const target = targetOf(env.relativePath, href)
    if (target === undefined || isAsset(target)) continue
    link.attrSet('href', path.posix.join('/', sitePathOf(target)) + (/#.*/.exec(href)?.[0] ?? ''))
  }
}

/** Errors, options and commands are rows of tables with code in their first cell. Each gets an anchor, for the search. */
function nameRows({ tokens }: State): void {
  const counts = new Map<string, number>()
  for (const [i, row] of tokens.entries()) {
    if (row.type !== 'tr_open' || tokens[i + 1]!.type !== 'td_open') continue
    const first = tokens[i + 2]!.children?.find(({ type }) => type === 'code_inline')
    if (first === undefined) continue
    const anchor = `row-${anchorOf(first.content)}`
    const count = counts.get(anchor) ?? 0
    counts.set(anchor, count + 1)
    row.attrSet('id', count === 0 ? anchor : `${anchor}_${count}`)
  }
}
