/**
 * Chromium for tests of the dashboard. After each test its pages are closed, and the test fails if one of them has sent
 * a request to another server than its node, or has reported an error.
 */
import { accessSync, constants } from 'node:fs'
import path from 'node:path'
import process from 'node:process'
import { type Browser, type BrowserContextOptions, chromium, type Page } from 'playwright-core'
import { expect, onTestFinished } from 'vitest'
import { perFile } from '../support/per-file.ts'

const quiet = [
  ...['--disable-gpu', '--disable-quic', '--no-first-run'],
  ...['--disable-background-networking', '--disable-component-update', '--disable-sync'],
]
/** Longer than a page needs on a busy machine, milliseconds. */
const TIMEOUT_MS = 15_000

/** Playwright passes these by default. A user's browser has the cache and the throttling. */
const unrealistic = [
  ...['--disable-back-forward-cache', '--disable-background-timer-throttling'],
  ...['--disable-backgrounding-occluded-windows', '--disable-renderer-backgrounding'],
]

export function launch(program: string, args: readonly string[] = []): Promise<Browser> {
  return chromium.launch({
    executablePath: programOnPath(program),
    env: { ...process.env, DBUS_SYSTEM_BUS_ADDRESS: 'disabled:', DBUS_SESSION_BUS_ADDRESS: 'disabled:' },
    ignoreDefaultArgs: unrealistic,
    args: [...quiet, ...args, ...(process.getuid?.() === 0 ? ['--no-sandbox'] : [])],
  })
}

/**
 * The headless shell renders pages as Chromium does, but builds no browser window for each of them. It has no
 * back-forward cache, so tests of a page's life cycle launch `chromium` itself.
 */
export const browser = perFile(
  () => launch('chromium-headless-shell'),
  async (launched) => (await launched).close(),
)

/** Opens a page of the node's dashboard, such as `queues`, in a tab of its own. `url` is the node's address for clients. */
export async function openDashboard(url: string, route = '', options: BrowserContextOptions = {}): Promise<Page> {
  const context = await (await browser()).newContext(options)
  const problems: string[] = []
  onTestFinished(async () => {
    await context.close()
    expect(problems).toEqual([])
  })
  const page = await context.newPage()
  const node = url.replace(/^ws/, 'http')
  page.setDefaultTimeout(TIMEOUT_MS)
  page.on('pageerror', (error) => problems.push(error.message))
  // Violations of the content security policy are reported here.
  page.on('console', (message) => {
    if (message.type() === 'error' && !/WebSocket|status of 40[13]|ERR_CONNECTION_/.test(message.text()))
      problems.push(message.text())
  })
  page.on('dialog', (dialog) => problems.push(`a script of a user ran: ${dialog.message()}`))
  page.on('request', (request) => {
    if (!request.url().startsWith(node)) problems.push(`the page requested ${request.url()}`)
  })
  await page.goto(`${node}/#/${route}`)
  return page
}

/** Fills in the login of the page. An empty name of the user stands for a token. */
export async function logIn(page: Page, user: string, password: string): Promise<void> {
  await page.getByRole('textbox', { name: 'User' }).fill(user)
  await page.getByLabel('Password or token').fill(password)
  await page.keyboard.press('Enter')
}

function programOnPath(name: string): string {
  const files = (process.env.PATH ?? '').split(path.delimiter).map((folder) => path.join(folder, name))
  const found = files.find((file) => {
    try {
      accessSync(file, constants.X_OK)
      return true
    } catch {
      return false
    }
  })
  if (found === undefined) throw new Error(`${name} is not on the PATH: node scripts/install-programs.js debian`)
  return found
}
