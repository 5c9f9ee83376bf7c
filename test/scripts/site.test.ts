// @needs browser
import { execFile } from 'node:child_process'
import process from 'node:process'
import { promisify } from 'node:util'
import type { BrowserContextOptions, Page } from 'playwright-core'
import { beforeAll, expect, it, onTestFinished } from 'vitest'
import { root } from '../../scripts/site/pages.ts'
import { serveSite } from '../../scripts/site/serve.ts'
import { browser } from '../dashboard/browser.ts'
import { freePorts } from '../support/place.ts'

/** GitHub Pages serves a repository's site below its name. */
const BASE = '/meshmq/'
const PHONE = { viewport: { width: 375, height: 700 } }
let site: string

beforeAll(async () => {
  // Vitest sets NODE_ENV to `test`, with which VitePress would build no index for the search.
  const env = { ...process.env, NODE_ENV: 'production' }
  await promisify(execFile)(process.execPath, ['scripts/site/main.ts', '--base', BASE], { cwd: root, env })
  const [port] = await freePorts(1)
  const server = await serveSite(port!, BASE)
  site = `http://127.0.0.1:${port}${BASE}`
  return () => void server.close()
}, 1_200_000)

/** The test fails if the page reports an error, or asks another host for something. */
async function open(file: string, options: BrowserContextOptions = {}): Promise<Page> {
  const context = await (await browser()).newContext({ viewport: { width: 1400, height: 900 }, ...options })
  const problems: string[] = []
  onTestFinished(async () => {
    await context.close()
    expect(problems).toEqual([])
  })
  await context.route(
    (url) => !url.href.startsWith(site),
    (route) => {
      problems.push(`the page requested ${route.request().url()}`)
      return route.abort()
    },
  )
  const page = await context.newPage()
  page.setDefaultTimeout(90_000)
  page.on('pageerror', (error) => problems.push(error.message))
  page.on('console', (message) => {
    if (message.type() === 'error') problems.push(message.text())
  })
  await page.goto(site + file)
  // The buttons do nothing until Vue has taken over the page.
  await page.waitForFunction(() => '__vue_app__' in document.querySelector('#app')!)
  return page
}

/** Searches, follows the first result, and returns the text of the row or heading that it has led to. */
async function search(page: Page, query: string): Promise<string> {
  await page.getByRole('button', { name: 'Search' }).click()
  await page.getByRole('searchbox').fill(query)
  await page.getByRole('option').first().getByRole('link').click()
  await page.waitForURL(/#/)
  const target = page.locator(`[id="${new URL(page.url()).hash.slice(1)}"]`)
  await page.waitForFunction(
    (element) => {
      const { top } = element!.getBoundingClientRect()
      return top >= 0 && top < innerHeight
    },
    await target.elementHandle(),
  )
  return target.innerText()
}

it.each([
  ['the code of an error', 'Unroutable', 'docs/reference/errors.html', 'Unroutable'],
  ['a code that many pages mention', 'LimitExceeded', 'docs/reference/errors.html', 'LimitExceeded'],
  ['an option of the SDK', 'maxAttempts', 'docs/api/meshmq.html', 'maxAttempts'],
  ['an option of nodes', 'heapBudgetBytes', 'docs/api/node.html', 'heapBudgetBytes'],
  ['a task', 'retry', 'docs/guide/retries.html', 'Retries'],
  ['a command', 'meshmq dlq redrive', 'docs/reference/cli.html', 'dlq ls, show, redrive'],
])('a search for %s leads to its row or heading', async (_, query, file, text) => {
  const page = await open('')
  const found = await search(page, query)
  expect(page.url().split('#')[0]).toBe(site + file)
  expect(found).toContain(text)
})

it('a phone has the search and the sidebar, and no page is wider than its screen', async () => {
  const page = await open('', PHONE)
  const width = () => page.evaluate(() => document.documentElement.scrollWidth)
  expect(await width()).toBe(PHONE.viewport.width)
  expect(await search(page, 'Unroutable')).toContain('Unroutable')
  expect(await width()).toBe(PHONE.viewport.width)
  await page.getByRole('button', { name: 'Menu' }).click()
  await page.getByRole('navigation', { name: 'Sidebar Navigation' }).getByRole('link', { name: 'Tutorial' }).click()
  await page.getByRole('heading', { level: 1, name: 'Tutorial' }).waitFor()
  expect(await width()).toBe(PHONE.viewport.width)
})

it('shows placeholders as they are written', async () => {
  const page = await open('docs/reference/placeholders.html')
  const text = await page.getByRole('main').innerText()
  expect(text).toContain("--subscribe 'inbox.{{sub}}.#'")
  expect(text).toContain('{{user}} is')
})

it('shows the source of an example that a page links to', async () => {
  const page = await open('examples/')
  await page.getByRole('main').getByRole('link', { name: 'pubsub.ts' }).click()
  await page.getByRole('heading', { name: 'examples/pubsub.ts' }).waitFor()
  expect(await page.getByRole('main').innerText()).toContain("import { startNode } from 'meshmq/node'")
})
