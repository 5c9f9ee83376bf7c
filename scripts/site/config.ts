/** VitePress's configuration. It imports nothing of VitePress, so the project's checks need not install that. */
import { markdownOptions } from './markdown.ts'
import { read } from './pages.ts'
import { search } from './search.ts'
import { linkTo, makeSidebars } from './sidebar.ts'

/** `base` is the path at which the site is served, with a slash at both ends. */
export function configAt(base: string): object {
  const { description, version } = JSON.parse(read('package.json')) as { description: string; version: string }
  return {
    title: 'meshmq',
    description,
    base,
    srcDir: 'pages',
    outDir: 'dist',
    // The sidebar is in one script, and not in each page.
    metaChunk: true,
    // links.ts checks the built pages, with their anchors.
    ignoreDeadLinks: true,
    head: [
      ['link', { rel: 'icon', href: `${base}icon.svg` }],
      ['style', {}, read('scripts/site/style.css')],
    ],
    markdown: markdownOptions,
    // The index of the search is one large chunk, which is loaded at the first search.
    vite: { build: { chunkSizeWarningLimit: 4_000 } },
    themeConfig: {
      logo: '/icon.svg',
      nav: [
        { text: 'Manual', link: linkTo('docs/README.md') },
        { text: 'For maintainers', link: linkTo('docs/internals/ARCHITECTURE.md') },
        { text: version, link: linkTo('CHANGELOG.md') },
      ],
      sidebar: makeSidebars(),
      outline: [2, 3],
      search,
    },
  }
}
