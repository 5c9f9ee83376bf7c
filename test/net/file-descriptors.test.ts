import { closeSync, openSync } from 'node:fs'
import { expect, it } from 'vitest'
import { descriptorLimit, FileDescriptors, openDescriptors } from '../../node/net/file-descriptors.ts'
import { HandClock, rest, silent } from '../checkpointing/support.ts'

function world({ limit, connectionsMax = 10 }: { limit: number | undefined; connectionsMax?: number }) {
  const clock = new HandClock()
  const logged: [string, unknown][] = []
  const state = { open: 40 as number | undefined, sockets: 0, socketsMax: 0 }
  const descriptors = new FileDescriptors({
    clock,
    logger: { ...silent, warn: (what: string, details: unknown) => void logged.push([what, details]) },
    connectionsMax,
    limit,
    count: async () => state.open,
    sockets: () => state.sockets,
    onCounted: (socketsMax) => {
      state.socketsMax = socketsMax
    },
  })
  return { clock, descriptors, state, logged }
}

it('clients are accepted until only the reserve is left, and again when there is capacity', async () => {
  const { descriptors, state, logged } = world({ limit: 100 })
  await descriptors.start()
  expect(logged).toEqual([])
  // 40 descriptors are open, and a quarter of the 100 is the reserve.
  for (const [sockets, isIn] of [
    [1, true],
    [35, true],
    [36, false],
    [50, false],
    [35, true],
  ] as const) {
    state.sockets = sockets
    expect([sockets, descriptors.hasCapacity()]).toEqual([sockets, isIn])
  }
  expect(logged).toEqual([['rejecting new clients: close to the limit of open files', { limit: 100, sockets: 36 }]])
  expect(state.socketsMax).toBe(48)
})

it('descriptors that the rest of the process opens leave less capacity for clients', async () => {
  const { clock, descriptors, state } = world({ limit: 1_000 })
  await descriptors.start()
  state.sockets = 500
  expect(descriptors.hasCapacity()).toBe(true)
  state.open = 500 + 450
  await clock.advance(1_000)
  descriptors.hasCapacity()
  await rest()
  expect(descriptors.hasCapacity()).toBe(false)
})

it('a limit below connectionsMax is reported at the start, with the number of clients that fit', async () => {
  const { descriptors, logged } = world({ limit: 1_024, connectionsMax: 10_000 })
  await descriptors.start()
  expect(logged).toEqual([
    [expect.stringMatching(/ulimit -n.*connectionsMax/), { limit: 1_024, connectionsMax: 10_000, clientsMax: 920 }],
  ])
})

it('a process without a limit, or one that cannot count its descriptors, accepts clients', async () => {
  const unlimited = world({ limit: undefined, connectionsMax: 100_000 })
  await unlimited.descriptors.start()
  unlimited.state.sockets = 99_999
  expect(unlimited.descriptors.hasCapacity()).toBe(true)
  const blind = world({ limit: 200 })
  blind.state.open = undefined
  await blind.descriptors.start()
  expect(blind.descriptors.hasCapacity()).toBe(true)
  expect([...unlimited.logged, ...blind.logged]).toEqual([])
})

// Windows has no such limit.
it.skipIf(process.platform === 'win32')(
  'the system reports the limit, and counts each file that is opened',
  async () => {
    const before = (await openDescriptors())!
    const opened = Array.from({ length: 20 }, () => openSync('/dev/null', 'r'))
    const after = (await openDescriptors())!
    for (const descriptor of opened) closeSync(descriptor)
    // Other code in this process opens and closes some files meanwhile.
    expect(after - before).toBeGreaterThan(10)
    expect(descriptorLimit()).toBeGreaterThan(after)
  },
)
