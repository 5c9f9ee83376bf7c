/** The manual stays short, each of its pages can be found, and the package has all files that its pages link to. */
import { readdirSync } from 'node:fs'
import path from 'node:path'
import { expect, it } from 'vitest'
import { checkLinks } from './documents.ts'
import { readText } from './sources.ts'

const WORDS_MAX = 28_000
const UPGRADE_STEPS = 'docs/operations/upgrade.md'

function pagesIn(folder: string): string[] {
  const files = readdirSync(path.join(import.meta.dirname, '../..', folder), { recursive: true, encoding: 'utf8' })
  return files.filter((file) => file.endsWith('.md')).map((file) => path.posix.join(folder, file))
}

/** Counts as `wc -w` does, so code and the bars of tables count too. */
function wordsOf(page: string): number {
  return readText(page).match(/\S+/g)?.length ?? 0
}

it('the pages that a user reads from front to back have at most 28,000 words', () => {
  const pages = [
    'README.md',
    ...pagesIn('docs/guide'),
    ...pagesIn('docs/migrate').filter((page) => page !== 'docs/migrate/from-bullmq.md'),
    ...pagesIn('docs/operations').filter((page) => page !== UPGRADE_STEPS),
    'bench/README.md',
  ]
  const total = pages.reduce((sum, page) => sum + wordsOf(page), 0)
  const counts = pages.map((page) => `${wordsOf(page)} ${page}`).join('\n')
  expect(total, `Move details to docs/reference/. The pages have:\n${counts}\n`).toBeLessThanOrEqual(WORDS_MAX)
})

it.each([
  ['docs/guide/README.md', 'docs/guide'],
  ['docs/README.md', 'docs/migrate'],
  ['docs/operations/README.md', 'docs/operations'],
  [UPGRADE_STEPS, 'docs/upgrade'],
  ['docs/reference/README.md', 'docs/reference'],
])('%s links to every page of %s', (index, folder) => {
  const links = [...readText(index).matchAll(/\]\(([^)#]+)/g)]
  const linked = links.map(([, target]) => path.posix.join(path.posix.dirname(index), target!))
  expect(pagesIn(folder).filter((page) => page !== index && !linked.includes(page))).toEqual([])
})

it.each([
  ['docs/MONITORING.md', '# Monitoring'],
  ['docs/operations/monitoring.md', '## Alerts'],
  ['docs/operations/recovery.md', '## Diverged script results'],
  ['docs/migrate/from-redis.md', '## Move your data'],
])('%s keeps the heading "%s", to which errors or alerts of releases lead', (page, heading) => {
  expect(readText(page).split('\n')).toContain(heading)
})

// The packaging check does the same with a real tarball, which takes a build. Here, `files` is read as plain paths.
it('the pages of the package link only to files that it contains', () => {
  const { files } = JSON.parse(readText('package.json')) as { files: string[] }
  const packed = [...files.filter((file) => !/^!?dist\b/.test(file)), 'README.md', 'LICENSE', 'package.json']
  expect(packed.filter((file) => /[!*]/.test(file))).toEqual([])
  const isPacked = (file: string) => packed.some((each) => `${file}/`.startsWith(`${each}/`))
  const pages = [...packed.filter((file) => file.endsWith('.md')), ...pagesIn('docs')]
  const dead = pages.flatMap((page) =>
    checkLinks(readText(page), path.posix.dirname(page), isPacked).map((problem) => `${page}: ${problem}`),
  )
  expect(dead, 'Add the file to "files" in package.json, or name it in back-ticks without a link').toEqual([])
})
