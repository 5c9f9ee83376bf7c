/** The manual stays short, each of its pages can be found, and the package has all files that its pages link to. */
import { readdirSync } from 'node:fs'
import path from 'node:path'
import { expect, it } from 'vitest'
import { RELEASES } from '../releases/releases.ts'
import { checkLinks, linkTargets } from './documents.ts'
import { readText } from './sources.ts'

const MANUAL = ['docs/guide', 'docs/migrate', 'docs/operations', 'docs/reference']
const PAGE_WORDS_MAX = 3_000
/** Pages that are one long list to look things up in, and so may exceed the limit for a page. */
const TABLES_OF_OPTIONS = ['docs/reference/limits.md', 'docs/reference/metrics.md']
const UPGRADE_STEPS = 'docs/operations/upgrade.md'

function pagesIn(folder: string): string[] {
  const files = readdirSync(path.join(import.meta.dirname, '../..', folder), { recursive: true, encoding: 'utf8' })
  return files.filter((file) => file.endsWith('.md')).map((file) => path.posix.join(folder, file))
}

/** Counts as `wc -w` does, so code and the bars of tables count too. */
function wordsOf(page: string): number {
  return readText(page).match(/\S+/g)?.length ?? 0
}

it('a page of the manual has at most 3,000 words, unless it is a table of options', () => {
  const pages = ['README.md', ...MANUAL.flatMap(pagesIn)].filter((page) => !TABLES_OF_OPTIONS.includes(page))
  const long = pages.filter((page) => wordsOf(page) > PAGE_WORDS_MAX)
  expect(long.map((page) => `${wordsOf(page)} ${page}`)).toEqual([])
})

it('only the pages on upgrades speak of earlier releases or machine versions', () => {
  const numbers = RELEASES.map(({ version }) => version.replaceAll('.', '\\.')).join('|')
  const history = new RegExp(
    `machine\\s+versions?|(?:earlier|older|previous)\\s+releases?|(?<![\\d.])(?:${numbers})(?!\\.?\\d)`,
    'gi',
  )
  const pages = ['README.md', ...MANUAL.flatMap(pagesIn)].filter((page) => page !== UPGRADE_STEPS)
  const found = pages.flatMap((page) => (readText(page).match(history) ?? []).map((words) => `${page}: ${words}`))
  expect(found, "Move this to the release's page in docs/upgrade/").toEqual([])
})

it.each([
  ['docs/guide/README.md', 'docs/guide'],
  ['docs/README.md', 'docs/migrate'],
  ['docs/operations/README.md', 'docs/operations'],
  [UPGRADE_STEPS, 'docs/upgrade'],
  ['docs/reference/README.md', 'docs/reference'],
])('%s links to every page of %s', (index, folder) => {
  const linked = linkTargets(readText(index)).map((target) => path.posix.join(path.posix.dirname(index), target))
  expect(pagesIn(folder).filter((page) => page !== index && !linked.includes(page))).toEqual([])
})

it('the table of examples links to every example', () => {
  const linked = linkTargets(readText('examples/README.md')).map((target) => target.split('/')[0])
  const examples = readdirSync(path.join(import.meta.dirname, '../../examples')).filter((name) => name !== 'README.md')
  expect(examples.filter((name) => !linked.includes(name))).toEqual([])
})

it.each([
  ['docs/operations/monitoring.md', '## Alerts'],
  ['docs/operations/recovery.md', '## Diverged script results'],
  ['docs/migrate/from-redis.md', '## Move your data'],
])('%s keeps the heading "%s", to which errors or alerts of releases lead', (page, heading) => {
  expect(readText(page).split('\n')).toContain(heading)
})

// The packaging check does the same with a real tarball, which takes a build. Here, `files` is read as plain paths.
it('the pages of the package link only to files that it contains', () => {
  const { files } = JSON.parse(readText('package.json')) as { files: string[] }
  expect(files.filter((file) => file.includes('*'))).toEqual([])
  const packed = [...files, 'README.md', 'LICENSE', 'package.json']
  const isListed = (file: string) => packed.some((each) => `${file}/`.startsWith(`${each}/`))
  const isPacked = (file: string) => isListed(file) && !isListed(`!${file}`)
  const pages = [...packed.filter((file) => file.endsWith('.md')), ...pagesIn('docs'), 'examples/README.md'].filter(
    isPacked,
  )
  const dead = pages.flatMap((page) =>
    checkLinks(readText(page), path.posix.dirname(page), isPacked).map((problem) => `${page}: ${problem}`),
  )
  expect(dead, 'Add the file to "files" in package.json, or name it in back-ticks without a link').toEqual([])
})
