/** Runs the SDK's build for browsers in Chromium, against a real node. */
import path from 'node:path'
import { expect, it } from 'vitest'
import { LoopbackMesh } from '../integration/mesh.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { eventually } from '../support/eventually.ts'
import { openDashboard } from './browser.ts'

const BUILD = path.resolve(import.meta.dirname, '../../dist/client/browser.js')

/** Runs the body of an async function with a connected `client`, under the dashboard's content security policy. */
async function start() {
  const mesh = closeAfterTest(await LoopbackMesh.start({}, 1))
  const page = await openDashboard(mesh.url('n1'))
  await page.route('**/sdk.js', (route) => route.fulfill({ path: BUILD }))
  const inPage = (code: string) => page.evaluate(`(async () => { ${code} })()`)
  await inPage(`window.client = await (await import('/sdk.js')).connect('${mesh.url('n1')}', { name: 'page' })`)
  return { inPage, service: await mesh.client('n1', { name: 'service' }) }
}

it('A page reads a stream that is longer than its window, and streams a reply itself', async () => {
  const { inPage, service } = await start()
  const numbers = Array.from({ length: 3_000 }, (_, i) => i)
  await service.respond('numbers', async function* () {
    yield* numbers
  })
  await inPage(`await client.respond('relay', async function* () {
    for await (const { body } of client.requestStream('numbers', 0)) yield body
  })`)
  const got: unknown[] = []
  for await (const { body } of service.requestStream('relay', 0, { timeoutMs: 60_000 })) got.push(body)
  expect(got).toEqual(numbers)
})

it("A page's cancellation reaches the responder, and a caller's reaches the page with its deadline", async () => {
  const { inPage, service } = await start()
  let signal: AbortSignal | undefined
  let deadline: Date | undefined
  await service.respond('slow', (request) => {
    signal = request.signal
    deadline = request.deadline
    return new Promise((resolve) => request.signal.addEventListener('abort', () => resolve(0)))
  })
  await inPage(`await client.respond('relay', async ({ signal }) => {
    await null // From here on, a browser has no async context.
    window.ended = client.request('slow', 0, { signal, timeoutMs: 36000000 }).catch(({ code }) => code)
    return ended
  })`)
  const control = new AbortController()
  const asking = service.request('relay', 0, { signal: control.signal, timeoutMs: 3_600_000 })
  await eventually(() => signal !== undefined)
  expect(deadline!.getTime()).toBeLessThan(Date.now() + 7_200_000)
  control.abort()
  await expect(asking).rejects.toMatchObject({ code: 'Aborted' })
  await eventually(() => signal!.aborted)
  expect([await inPage('return ended'), signal!.reason.code]).toEqual(['Aborted', 'Aborted'])
})

it("A page asks all responders, and gets an error's data", async () => {
  const { inPage, service } = await start()
  await service.respond('size', () => Promise.reject(Object.assign(new Error('no'), { code: 'COLD', data: [1] })))
  const results = await inPage(`await client.respond('size', () => 7)
    const results = await client.requestAll('size', 0)
    return results.map(({ responder, value, reason }) => [responder.client, value?.body ?? reason.cause.data])`)
  expect(results).toEqual([
    ['service', [1]],
    ['page', 7],
  ])
})
