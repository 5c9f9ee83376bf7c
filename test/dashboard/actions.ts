/** What a user does on the pages of the dashboard. */
import type { Locator, Page } from 'playwright-core'
import { expect } from 'vitest'

export const sees = (page: Page | Locator, text: string | RegExp) => page.getByText(text).first().waitFor()

/** Follows a link of the navigation or of the tabs, whose names may end with a count. */
export const go = (page: Page, name: string) =>
  page
    .getByRole('navigation')
    .getByRole('link', { name: new RegExp(`^${name}`) })
    .click()

/** The values of fields by the start of their labels. `true` checks a box. */
export type Fields = Readonly<Record<string, string | true>>

/** Opens the dialog of a button, fills in its fields, and submits it. */
export async function submit(place: Page | Locator, button: string, fields: Fields = {}): Promise<Locator> {
  await place.getByRole('button', { name: button, exact: true }).click()
  const dialog = ('page' in place ? place.page() : place).getByRole('dialog')
  await dialog.waitFor()
  for (const [label, value] of Object.entries(fields)) {
    const field = dialog.getByLabel(new RegExp(`^${label}`))
    if (!(await field.isVisible())) await dialog.locator('summary').click()
    if (value === true) await field.check()
    else if (await field.evaluate(({ tagName }) => tagName === 'SELECT')) await field.selectOption({ label: value })
    else await field.fill(value)
  }
  const widths = await dialog.evaluate(({ scrollWidth, clientWidth }) => [scrollWidth, clientWidth])
  expect(widths[0]).toBe(widths[1])
  await dialog.getByRole('button', { name: button, exact: true }).click()
  return dialog
}

/** The same for an action that succeeds. Closes the dialog, and resolves with the text of the result. */
export async function runAction(place: Page | Locator, button: string, fields: Fields = {}): Promise<string> {
  const dialog = await submit(place, button, fields)
  await dialog.locator('[type=submit]').waitFor({ state: 'detached' })
  const done = await dialog.getByRole('status').innerText()
  await dialog.getByRole('button', { name: 'Close' }).click()
  return done
}

/** The same for an action that fails. Resolves with its error. */
export async function failAction(place: Page | Locator, button: string, fields: Fields = {}): Promise<string> {
  const dialog = await submit(place, button, fields)
  const error = await dialog.getByRole('alert').innerText()
  await dialog.getByRole('button', { name: 'Cancel' }).click()
  return error
}

/** Opens another page, such as `queues/jobs`, in the same tab. */
export const visit = (page: Page, route: string) => page.goto(new URL(`#/${route}`, page.url()).href)
