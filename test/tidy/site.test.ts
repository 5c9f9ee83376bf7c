/** What can be checked of the manual's site without building it. test/scripts/site.test.ts builds it. */
import { expect, it } from 'vitest'
import { checkSiteLinks } from '../../scripts/site/links.ts'
import { listPages } from '../../scripts/site/pages.ts'
import { makeSidebars } from '../../scripts/site/sidebar.ts'
import { markdownIn, readText } from './sources.ts'

it('the sidebar has every page', () => {
  expect(listPages()).toEqual(expect.arrayContaining(markdownIn('docs')))
  expect(() => makeSidebars()).not.toThrow()
})

it.each(['docs/guide/new.md', 'docs/new.md', 'docs/new/README.md'])('%s cannot miss the sidebar unnoticed', (page) => {
  expect(() => makeSidebars([...listPages(), page])).toThrow(`The sidebar lacks ${page}.`)
})

it.each([
  ['<a class="x" href="./b.html#here">', []],
  ['<a href="/m/">', []],
  ['<a href="https://example.com/">', []],
  ['<a href="./c.html">', ['/m/a.html links to ./c.html, which does not exist']],
  ['<a href="/b.html">', ['/m/a.html links to /b.html, which does not exist']],
  ['<a href="./b.html#gone">', ['/m/a.html links to ./b.html#gone, but there is no such heading']],
  ['<img src="https://example.com/a.png">', ['/m/a.html loads https://example.com/a.png from another host']],
  ['<link rel="x" href="//example.com/a.css">', ['/m/a.html loads //example.com/a.css from another host']],
])('the check of links, for %s, reports %j', (html, problems) => {
  const files = { '/m/a.html': html, '/m/b.html': '<h2 id="here">', '/m/index.html': '' }
  expect(checkSiteLinks(new Map(Object.entries(files)))).toEqual(problems)
})

it("the site's lock file names no registry", () => {
  expect(readText('scripts/site/package-lock.json')).not.toContain('"resolved"')
})
