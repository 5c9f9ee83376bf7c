// @isolated
import { afterEach, describe, expect, it, vi } from 'vitest'
import { shownServer } from '../../../client/connection/server-url.ts'
import { connected, lose, reopen } from '../support/scene.ts'

/** The lines that were written to the console. */
function consoleLines(): string[] {
  const lines: string[] = []
  for (const level of ['warn', 'error'] as const) {
    vi.spyOn(console, level).mockImplementation((text: string) => void lines.push(`${level} ${text}`))
  }
  return lines
}

afterEach(() => vi.restoreAllMocks())

describe('a client without a logger', () => {
  it('writes the error of a failing handler to the console, and counts repeated ones', async () => {
    const lines = consoleLines()
    const { node, clock, client } = await connected({ logger: undefined })
    const subscribing = client.subscribe(
      'orders.*',
      () => {
        throw new Error('a bug')
      },
      { queue: 'q' },
    )
    await clock.settle()
    await subscribing
    for (let i = 1; i <= 50; i++) node.socket.deliver(node.lastId, i, ['x'])
    await clock.settle()
    expect(lines).toEqual(['error meshmq: a handler failed'])
    void client.close()
    await clock.advance(3_000)
    expect(lines).toEqual(['error meshmq: a handler failed', 'error meshmq: a handler failed (49 more times)'])
  })

  it('writes nothing when the logger is false', async () => {
    const lines = consoleLines()
    const scene = await connected({ logger: false })
    await lose(scene)
    expect(lines).toEqual([])
  })
})

it('a lost connection is logged once, and once more when it is restored, however many attempts that took', async () => {
  const lines: string[] = []
  const log = (message: string) => void lines.push(message)
  const scene = await connected({ logger: { debug: log, info: log, warn: log, error: log } })
  await lose(scene)
  for (let i = 0; i < 20; i++) {
    await scene.clock.advance(100)
    if (!scene.node.socket.isOver) scene.node.socket.break()
  }
  expect(lines).toEqual(['the connection was lost'])
  await reopen(scene)
  scene.node.socket.welcome()
  await scene.clock.settle()
  expect(lines).toEqual(['the connection was lost', 'connected again'])
})

describe('an address in logs and errors', () => {
  it.each([
    ['ws://host:7101/client', 'ws://host:7101/client'],
    ['wss://ann:s3cret@host/client', 'wss://host/client'],
    ['ws://ann:s3/cret@host:1', 'ws://host:1'],
    ['ws://ann:s3@cret@host:1/x', 'ws://host:1/x'],
    ['ann:s3cret@host:1', 'host:1'],
    ['wss://host/client?key=s3cret', 'wss://host/client?…'],
    ['ws://ann:12/s3cret@host', 'ws://ann:12/…'],
  ])('has no secrets: %s', (server, shown) => {
    expect(shownServer(server)).toBe(shown)
  })
})
