// @needs processes
import { execFile } from 'node:child_process'
import path from 'node:path'
import { promisify } from 'node:util'
import { expect, it } from 'vitest'

const root = path.resolve(import.meta.dirname, '../..')

/** Jest replaces all of these by fake ones. Here no test moves them. */
const fake = `
  for (const name of ['setTimeout', 'setInterval', 'setImmediate', 'queueMicrotask']) globalThis[name] = () => {}
  const { nextTick } = process
  process.nextTick = () => {}`

/** Runs a program in a process of its own, which must end by itself. Returns its output. */
async function run(program: string): Promise<string> {
  const flags = ['--input-type=module', '--eval', program]
  const { stdout } = await promisify(execFile)(process.execPath, flags, { cwd: root, timeout: 25_000 })
  return stdout
}

it('goes on while all timers are fake, and does not keep the process alive', async () => {
  const program = `
    import { writeSync } from 'node:fs'
    import { TestMesh } from './node/testing/index.ts'
    ${fake}
    const mesh = await TestMesh.start()
    const start = mesh.now
    const client = await mesh.connect()
    await client.subscribe('orders.*', (message) => {
      writeSync(1, message.body + ' after ' + (mesh.now - start) + ' ms; ')
      if (message.attempt === 1) return message.nack({ delayMs: 3_600_000 })
    })
    await client.respond('price.quote', () => 21)
    await client.publish('orders.created', 'order')
    await mesh.settled()
    await mesh.advance(3_600_000)
    writeSync(1, 'the price is ' + (await client.request('price.quote', 7)).body)
    process.nextTick = nextTick`
  expect(await run(program)).toBe('order after 0 ms; order after 3600000 ms; the price is 21')
})

it('says so if process.nextTick was a fake before the import', async () => {
  const program = `
    import { writeSync } from 'node:fs'
    ${fake}
    const { TestMesh } = await import('./node/testing/index.ts')
    await TestMesh.start().catch(({ code, message }) => writeSync(1, code + ': ' + message))
    process.nextTick = nextTick`
  expect(await run(program)).toMatch(/^Precondition: process.nextTick was a fake already/)
})
