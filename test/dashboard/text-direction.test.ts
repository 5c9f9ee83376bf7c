/** Measures where the browser draws the characters around a user's text. */
import type { Locator } from 'playwright-core'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { LoopbackMesh } from '../integration/mesh.ts'
import { openDashboard } from './browser.ts'

let mesh: LoopbackMesh

beforeAll(async () => {
  mesh = await LoopbackMesh.start({}, 1)
})

afterAll(() => mesh.close())

/** The element's visible characters in the order in which they are drawn, without spaces. */
function drawn(element: Locator): Promise<string> {
  return element.evaluate((root) => {
    const found: { character: string; x: number }[] = []
    const walker = document.createTreeWalker(root, NodeFilter.SHOW_TEXT)
    for (let node = walker.nextNode(); node !== null; node = walker.nextNode()) {
      for (const { 0: character, index } of node.textContent!.matchAll(/[^\s\p{Cf}]/gu)) {
        const range = document.createRange()
        range.setStart(node, index)
        range.setEnd(node, index + 1)
        found.push({ character, x: range.getBoundingClientRect().x })
      }
    }
    return found
      .sort((a, b) => a.x - b.x)
      .map(({ character }) => character)
      .join('')
  })
}

it.each([
  ['an override', 'a\u202Ebc', 'abc'],
  ['an override after the end of an isolate', 'a\u2069\u202Ebc', 'abc'],
  ['an open isolate', 'a\u20671 2', 'a12'],
  ['a right-to-left mark', '\u200F1 2', '12'],
  ['Hebrew words before a number', 'אב גד 12', 'דגבא12'],
])('A text with %s leaves the sentence around it in order', async (_, text, shown) => {
  const page = await openDashboard(mesh.url('n1'), `messages/${encodeURIComponent(text)}`)
  const sentence = page.getByText('An older message may')
  expect(await drawn(sentence)).toContain(`key'${shown}'.Bodies,headers`)
  expect(await sentence.textContent()).toContain(text)
  expect(await page.title()).not.toMatch(/\p{Bidi_Control}/u)
})

it('The body and the headers of a message show their direction marks', async () => {
  const client = await mesh.clientOf([mesh.url('n1')], { logger: false })
  await client.queue('q').declare()
  const { id } = await client.queue('q').send({ file: 'a\u202Efdp.exe' }, { headers: { from: 'b\u202Emoc.x' } })
  const page = await openDashboard(mesh.url('n1'), `messages/${id}`)
  expect(await drawn(page.getByText('fdp.exe').first())).toContain('fdp.exe')
  expect(await drawn(page.getByText('moc.x').first())).toContain('bmoc.x')
  expect(await page.locator('[data-code="U+202E"]').count()).toBeGreaterThanOrEqual(2)
})
