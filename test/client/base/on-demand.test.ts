import { expect, it } from 'vitest'
import { onDemand } from '../../../client/base/on-demand.ts'
import * as inPages from '../../../client/browser.ts'
import { Admin } from '../../../client/operations.ts'
import { ManualClock } from '../support/manual-clock.ts'
import { watched } from '../support/scene.ts'
import { ScriptedNode } from '../support/scripted-node.ts'

function start() {
  const clock = new ManualClock()
  const loads: PromiseWithResolvers<string>[] = []
  const load = () => loads[loads.push(Promise.withResolvers()) - 1]!.promise
  const withCode = onDemand(load, clock, 1_000)
  const calls: string[] = []
  const call = (name: string, options?: unknown) => watched(withCode(options, async (code) => calls.push(name + code)))
  return { clock, loads, calls, call }
}

it('calls wait for the code in their order, and later ones start at once', async () => {
  const { clock, loads, calls, call } = start()
  call('a')
  call('b')
  for (const { resolve } of loads) resolve('!')
  await clock.settle()
  call('c')
  expect([calls, clock.timers]).toEqual([['a!', 'b!', 'c!'], 0])
})

it('a call fails unsent if its code does not arrive, and the next call tries again', async () => {
  const { clock, loads, calls, call } = start()
  const control = new AbortController()
  const failed = [call('refused'), call('late'), call('aborted', { signal: control.signal })]
  loads[0]!.reject(new Error('offline'))
  control.abort()
  await clock.advance(1_000)
  expect(failed.map(({ error }) => error)).toMatchObject([
    { code: 'Connection', outcome: 'not-applied', message: expect.stringContaining('offline') },
    { code: 'Connection', outcome: 'not-applied', message: expect.stringContaining('within 1000 ms') },
    { code: 'Aborted', outcome: 'not-applied' },
  ])
  call('next')
  for (const { resolve } of loads) resolve('!')
  await clock.settle()
  expect(calls).toEqual(['next!'])
})

it("a page's client.admin has the methods of Admin, which check their arguments as in Node", async () => {
  const clock = new ManualClock()
  const connecting = inPages.connectWith(new ScriptedNode().openSocket, { servers: 'ws://a:1', logger: false }, clock)
  await clock.settle()
  const client = await connecting
  const methods = Object.getOwnPropertyNames(Admin.prototype).filter((name) => name !== 'constructor')
  // A new method of Admin belongs into the list in client/admin/lazy-admin.ts.
  expect(Object.keys(client.admin).sort()).toEqual(methods.sort())
  const wrong = { misspelt: 1 } as never
  const calls = [client.admin.users(wrong), client.admin.backup(wrong).next(), client.queue('q').redrive(wrong)]
  const errors = await Promise.all([...calls, client.unschedule('')].map((call) => call.catch(({ code }) => code)))
  expect(errors).toEqual(Array(4).fill('Validation'))
})
