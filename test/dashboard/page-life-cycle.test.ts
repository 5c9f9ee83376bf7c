/**
 * Runs the SDK in tabs of the full Chromium, which Playwright does not control. It would keep them visible, and it cannot
 * follow a page into the back-forward cache. The test reaches a page through the page's own responder.
 */
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import path from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { LoopbackMesh } from '../integration/mesh.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { eventually } from '../support/eventually.ts'
import { launch } from './browser.ts'

const DIST = path.resolve(import.meta.dirname, '../../dist')
const HOUR_MS = 3_600_000
const FLAGS = [
  ...['--no-proxy-server', '--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1'],
  // Chained timers of a hidden tab are throttled after one second, instead of five minutes.
  '--enable-features=IntensiveWakeUpThrottling:grace_period_seconds/1',
]

/** Each page connects under the name of its path, with the SDK's single modules. No session expires by itself. */
async function start() {
  const mesh = closeAfterTest(await LoopbackMesh.start({ sessionLeaseMs: HOUR_MS }, 1))
  const service = await mesh.client('n1', { name: 'service' })
  const html = `<script type="module">
    import { connect } from '/browser/client/browser.js'
    window.seen = []
    window.client = await connect('${mesh.url('n1')}', { name: location.pathname.slice(1) })
    await client.respond('run.' + location.pathname.slice(1), ({ body }) => eval('(async () => {' + body + '})()'))
  </script>`
  const loaded: string[] = []
  const site = createServer(({ url }, response) => {
    const isScript = url!.endsWith('.js')
    loaded.push(url!)
    response.setHeader('content-type', isScript ? 'text/javascript' : 'text/html')
    response.end(isScript ? readFileSync(path.join(DIST, url!)) : html)
  }).listen(0, '127.0.0.1')
  onTestFinished(() => void site.close())
  await once(site, 'listening')
  const devtools = await closeAfterTest(await launch('chromium', FLAGS)).newBrowserCDPSession()
  const run = async (page: string, code: string) =>
    (await service.request(`run.${page}`, code, { timeoutMs: HOUR_MS })).body
  const answers = (page: string) => eventually(async () => (await service.responders(`run.${page}`)).length > 0)
  const openTab = async (page: string) => {
    const url = `http://127.0.0.1:${(site.address() as AddressInfo).port}/${page}`
    const { targetId } = await devtools.send('Target.createTarget', { url })
    await answers(page)
    return () => devtools.send('Target.closeTarget', { targetId })
  }
  const hasOnly = (...pages: string[]) =>
    eventually(async () => {
      const { connections } = await service.admin.connections()
      expect(connections.map(({ client }) => client).sort()).toEqual([...pages, 'service'])
      return true
    })
  return { service, loaded, run, answers, openTab, hasOnly }
}

it('a page gives up its session in the back-forward cache, and goes on when it returns', async () => {
  const { service, run, answers, openTab, hasOnly } = await start()
  await service.stream('news').declare({ bind: ['news'], retention: 'forever' })
  await service.respond('never', () => new Promise(() => {}))
  await openTab('first')
  await run(
    'first',
    `await client.subscribe('notices', ({ body }) => void seen.push(body), { onMissed: () => seen.push('missed') })
    void (async () => { for await (const { body } of client.stream('news').read({ from: 'first' })) seen.push(body) })()
    client.request('never', 0, { timeoutMs: ${HOUR_MS} }).catch(({ code }) => seen.push(code))
    addEventListener('pageshow', () => client.publish('news', 'shown'))
    setTimeout(() => location.assign('/second'))`,
  )
  await answers('second')
  await hasOnly('second')
  await expect(service.publish('notices', 'lost')).rejects.toMatchObject({ code: 'Unroutable' })
  await service.publish('news', 'meanwhile')

  await run('second', 'setTimeout(() => history.back())')
  await answers('first')
  const seen = async () => (await run('first', 'return seen')) as string[]
  await eventually(async () => (await seen()).includes('missed'))
  await service.publish('notices', 'later')
  await eventually(async () => {
    expect((await seen()).sort()).toEqual(['SessionLost', 'later', 'meanwhile', 'missed', 'shown'])
    return true
  })
  await hasOnly('first')
})

it("the shop's page does not repeat the notices that a later page has shown, when it returns from the cache", async () => {
  const { service, run, answers, openTab } = await start()
  const notices = service.stream('notices')
  await notices.declare({ keys: true, retention: 'forever' })
  const source = readFileSync(path.join(DIST, '../examples/shop/notices.js'), 'utf8')
  const module = `data:text/javascript,${encodeURIComponent(source.replace(/^import .*/m, "const sub = 'ann'"))}`
  const follow = `const { followNotices } = await import(${JSON.stringify(module)})
    followNotices((text) => { sessionStorage.shown = (sessionStorage.shown ?? '') + text })`
  async function notify(page: string, text: string) {
    await notices.append('notice', text, { key: 'ann' })
    const shown = async () => (await run(page, "return sessionStorage.shown ?? ''")) as string
    await eventually(async () => (await shown()).endsWith(text))
    return await shown()
  }
  await openTab('first')
  await run('first', follow)
  await notify('first', 'a')
  await run('first', "setTimeout(() => location.assign('/second'))")
  await answers('second')
  await run('second', follow)
  await notify('second', 'b')
  await run('second', 'setTimeout(() => history.back())')
  await answers('first')
  expect(await notify('first', 'c')).toBe('abc')
})

it.each(['a link', 'a reload', 'closing'])("a page's last publishes are stored after %s", async (how) => {
  const { service, run, answers, openTab, hasOnly } = await start()
  await service.queue('last').declare()
  const close = await openTab('first')
  expect(await run('first', 'return document.visibilityState')).toBe('visible')
  await run(
    'first',
    `addEventListener('pagehide', () => client.queue('last').send('pagehide'))
    document.addEventListener('visibilitychange', () => client.queue('last').send('visibilitychange'))
    addEventListener('visibilitychange', () => client.queue('last').send('window'))
    history.replaceState(null, '', '/second')`,
  )
  if (how === 'closing') await close()
  else {
    await run('first', `setTimeout(() => location.${how === 'a link' ? "assign('/second?2')" : 'reload()'})`)
    await answers('second')
  }
  await hasOnly(...(how === 'closing' ? [] : ['second']))
  await eventually(async () => {
    const bodies = (await service.queue('last').peek({ max: 10 })).map(({ body }) => body)
    expect(bodies.sort()).toEqual(['pagehide', 'visibilitychange', 'window'])
    return true
  })
})

it("a hidden tab runs the client's chained timers while the page's own wait for a minute", async () => {
  const { run, openTab } = await start()
  await openTab('first')
  await openTab('second')
  await eventually(async () => (await run('first', 'return document.visibilityState')) === 'hidden')
  // Resolves once the client's chain has taken five steps during one step of the page's.
  const isAhead = await run(
    'first',
    `const { systemClock } = await import('/browser/client/base/clock.js')
    let steps = 0
    let own = 0
    setInterval(() => { steps = 0; own++ }, 100)
    return await new Promise((resolve) => {
      const step = () => (++steps > 5 || own > 500 ? resolve(steps > 5) : systemClock.setTimer(100, step))
      step()
    })`,
  )
  expect(isAhead).toBe(true)
}, 120_000)

it.each([1, 1_000_000])(
  'a busy page gets the answers of %i bytes that have arrived in time',
  async (bytes) => {
    const { service, run, openTab } = await start()
    let answered = 0
    await service.respond('echo', () => {
      answered++
      return new Uint8Array(bytes)
    })
    const gate = createServer(async (_, response) => {
      // The node sends a client's frames in order, so the page's answers have left it when this one has arrived.
      await eventually(() => answered > 0 && answered % 3 === 0)
      await service.request('ping', 0)
      answered = 0
      response.setHeader('access-control-allow-origin', '*').end()
    }).listen(0, '127.0.0.1')
    onTestFinished(() => void gate.close())
    await Promise.all([once(gate, 'listening'), service.respond('ping', () => 0)])
    await openTab('first')
    const outcomes = await run(
      'first',
      `const outcomes = []
    for (let round = 0; round < 4; round++) {
      const calls = [1, 2, 3].map(() => client.request('echo', 0, { timeoutMs: 1000 }).then(() => 'ok', ({ code }) => code))
      for (let turn = 0; turn < 20; turn++) await null
      const blocking = new XMLHttpRequest()
      blocking.open('POST', 'http://127.0.0.1:${(gate.address() as AddressInfo).port}', false)
      blocking.send()
      for (const endMs = Date.now() + 2200; Date.now() < endMs; );
      outcomes.push(...(await Promise.all(calls)))
    }
    return outcomes`,
    )
    expect(outcomes).toEqual(Array(12).fill('ok'))
  },
  120_000,
)

it("a page loads the operators' code at its first such call", async () => {
  const { service, loaded, run, openTab } = await start()
  await service.queue('orders').declare()
  await openTab('first')
  expect(loaded).not.toContain('/browser/client/operations.js')
  const results = await run(
    'first',
    `let bytes = 0
    for await (const part of client.admin.backup()) bytes += part.length
    return [(await client.admin.cluster()).leader, await client.schedules(), await client.queue('orders').purgeDeadLetters(), bytes > 0]`,
  )
  expect(results).toEqual(['n1', [], 0, true])
  expect(loaded).toContain('/browser/client/operations.js')
})
