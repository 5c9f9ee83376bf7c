/** The site's search. Its index is a file of the site, and the reader's browser searches it. */
import type { Markdown, PageInfo } from './markdown.ts'

/** Readers search for today's product, and not for its code. */
const NOT_SEARCHED = /^(docs\/internals\/|CONTRIBUTING\.md)/

/** VitePress sends the functions of `miniSearch` to the browser as text, so they can use nothing else of this file. */
export const search = {
  provider: 'local',
  options: {
    _render: (source: string, page: PageInfo, markdown: Markdown): string =>
      NOT_SEARCHED.test(page.relativePath) ? '' : withRowsAsSections(markdown.render(source, page)),
    miniSearch: {
      options: {
        // A name such as `--max-queues` is also one word, or every page with `max` and `queues` would match it.
        tokenize: (text: string): string[] => [
          ...(text.match(/[\p{L}\p{N}]+/gu) ?? []),
          ...(text.match(/[a-z\d]+(?:[-_][a-z\d]+)+/gi) ?? []),
        ],
        // A reader may paste a whole command, while the table of commands leaves out the program's name.
        // A search for a prefix finds `queues` by `queue`, but not `retries` by `retry`.
        processTerm: (term: string): string | null =>
          /^meshmq$/i.test(term) ? null : term.toLowerCase().replace(/ies$/, 'y'),
      },
      searchOptions: {
        combineWith: 'AND',
        weights: { fuzzy: 0.1, prefix: 0.3 },
        // The row or section that is about a word comes before those that mention it.
        boostDocument: (url: string, term: string, { title }: { title: string }): number => {
          if (/\/(CHANGELOG|docs\/upgrade\/|docs\/PROTOCOL|bench\/|jepsen-lite\/|examples\/.)/.test(url)) return 0.3
          const subject = title.toLowerCase().replaceAll(/ies\b/g, 'y')
          if (!subject.includes(term)) return /\/docs\/api\//.test(url) ? 0.3 : 1
          if (/\/docs\/(guide|operations)\//.test(url)) return 3
          return /\/docs\/reference\/(errors|cli)\./.test(url) ? 4 : 2
        },
      },
    },
  },
}

/** The index has an entry for each heading. A row with an anchor gets one too, so that a result leads straight to it. */
function withRowsAsSections(html: string): string {
  const sections = html.split(/(?=<h\d )/).map((section) => {
    const heading = `h${Number(/^<h(\d)/.exec(section)?.[1] ?? 1) + 1}`
    const rows: string[] = []
    const rest = section.replaceAll(/<tr id="([^"]*)">\n<td[^>]*>(.*?)<\/td>(.*?)<\/tr>/gs, (_, id, first, others) => {
      const title = first.replaceAll(/<[^>]*>/g, '')
      rows.push(`<${heading}>${title}<a href="#${id}"></a></${heading}>${others}`)
      return ''
    })
    return [rest, ...rows].join('\n')
  })
  return sections.join('')
}
