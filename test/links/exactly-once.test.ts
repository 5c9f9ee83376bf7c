/** The ways in which a link could lose or double messages. */
import { cpSync, rmSync } from 'node:fs'
import { describe, expect, it } from 'vitest'
import {
  append,
  backUp,
  type Cluster,
  clusterOf,
  copyAndEnd,
  messagesIn,
  reset,
  run,
  startCluster,
  stopped,
  untilBodies,
  untilLink,
} from './scene.ts'

describe('runners', () => {
  it('copy each message once and in order, while two run, they end, and both leaders stop', async () => {
    const [a, b] = await Promise.all([startCluster({ partitions: 3 }, {}, 3), startCluster({ partitions: 3 }, {}, 3)])
    const startRunner = async () => run(await clusterOf(a.mesh), await clusterOf(b.mesh))
    const runners = [await startRunner(), await startRunner()]
    for (let round = 0; round < 6; round++) {
      const options = (i: number) => ({ key: i % 2 ? `k${i}` : undefined, timeoutMs: 60_000 })
      await Promise.all(
        Array.from({ length: 50 }, (_, i) => a.client.stream('s').append('t', 50 * round + i, options(i))),
      )
      const mesh = [undefined, a.mesh, undefined, b.mesh][round]
      if (mesh !== undefined) {
        await runners.shift()!.close()
        await mesh.stopNode(await mesh.leader())
        runners.push(await startRunner())
      }
      await untilLink(b, { copied: 50 * (round + 1) })
    }
    const rowsIn = async (cluster: Cluster) =>
      (await messagesIn(cluster))
        .map(({ partition, offset, key, body }) => `${partition} ${offset} ${key} ${body}`)
        .sort()
    expect(await rowsIn(b)).toEqual(await rowsIn(a))
  }, 180_000)

  it('end when their link is removed, and copy nothing twice when they are started again', async () => {
    const [a, b] = await Promise.all([startCluster(), startCluster()])
    await copyAndEnd(a, b, 1)
    const runner = run(a, b)
    await append(a, 2)
    await untilBodies(b, [1, 2])
    await b.client.admin.removeLink('l')
    await append(a, 3)
    await runner.ended
    expect(await b.client.admin.links()).toEqual([])
    run(a, b)
    await untilBodies(b, [1, 2, 3])
  })

  it('continue at the position of a restored destination', async () => {
    const [a, b] = await Promise.all([startCluster(), startCluster()])
    await copyAndEnd(a, b, 1)
    const restored = await (await backUp(b))()
    await append(a, 2)
    run(a, restored)
    await untilBodies(restored, [1, 2])
  })
})

describe('a link stops until a reset', () => {
  it('if its source is created again, and a reset to new messages takes effect without a runner', async () => {
    const [a, b] = await Promise.all([startCluster(), startCluster()])
    await copyAndEnd(a, b, 1)
    await a.client.stream('s').delete()
    await a.client.stream('s').declare({ retention: 'forever' })
    await append(a, 2, 3)
    const runner = run(a, b)
    await untilLink(b, stopped('source', 'created again'))
    await expect(b.client.admin.skipLink('l')).rejects.toThrow('reset the link')
    await runner.close()
    await reset(a, b, 'new')
    await append(a, 4)
    run(a, b)
    await untilBodies(b, [1, 4])
  })

  it('if its source is restored, also a second time from the same backup', async () => {
    const [a, b] = await Promise.all([startCluster(), startCluster()])
    const restore = await backUp(a)
    await copyAndEnd(a, b, 1)
    const first = await restore()
    await append(first, 2)
    const runner = run(first, b)
    await untilLink(b, stopped('source', 'restored'))
    await reset(first, b, 'first')
    await untilBodies(b, [1, 2])
    await runner.close()
    const second = await restore()
    await append(second, 3, 4)
    run(second, b)
    await untilLink(b, { ...stopped('source', 'reset the link'), copied: 2 })
  })

  it.each([
    ['behind', [2]],
    ['ahead of', []],
  ])(
    'if its source is restored, and names the offsets at which to continue if it was %s the backup',
    async (_, late) => {
      const [a, b] = await Promise.all([startCluster(), startCluster()])
      await copyAndEnd(a, b, 1)
      await append(a, ...late)
      const restore = await backUp(a)
      if (late.length === 0) {
        const runner = run(a, b)
        await append(a, 'lost')
        await untilBodies(b, [1, 'lost'])
        await runner.close()
      }
      const restored = await restore()
      await append(restored, 3, 4)
      run(restored, b)
      await untilLink(b, stopped('source', 'with the start 1 to'))
    },
  )

  it('if its source is rolled back, even when no message below the position is left to compare', async () => {
    const [a, b] = await Promise.all([startCluster({ retention: { count: 1 } }), startCluster()])
    const [directory, copy] = [a.mesh.dataDir('n1'), a.mesh.dataDir('copy')]
    const restartAfterCopy = async ({ client }: Cluster, from: string, to: string) => {
      await client.close()
      await a.mesh.stopNode('n1')
      rmSync(to, { recursive: true, force: true })
      cpSync(from, to, { recursive: true })
      await (await a.mesh.startNode('n1')).ready()
      return clusterOf(a.mesh)
    }
    const before = await restartAfterCopy(a, directory, copy)
    await copyAndEnd(before, b, 'lost at the source')
    const after = await restartAfterCopy(before, copy, directory)
    await append(after, 'at the copied offset', 'next')
    // The log also grows beyond the index that the link has seen.
    for (let i = 0; i < 20; i++) await after.client.publish('other', i, { requireQueue: false })
    run(after, b)
    await untilLink(b, { ...stopped('source', 'rolled back'), copied: 1 })
  })
})

describe('a link stops until a skip', () => {
  it('each time that the retention overtakes it', async () => {
    const [a, b] = await Promise.all([startCluster({ retention: { count: 2 } }), startCluster()])
    await copyAndEnd(a, b, 0)
    await expect(b.client.admin.skipLink('l')).rejects.toThrow('has not stopped')
    await append(a, 1, 2, 3, 4)
    const runner = run(a, b)
    await untilLink(b, { ...stopped('gap', 'offsets 1 to 2'), lag: 4, copied: 1 })
    await runner.close()
    await b.client.admin.skipLink('l')
    await append(a, 5)
    run(a, b)
    await untilBodies(b, [0, 4, 5])
    await append(a, 6, 7, 8)
    await untilLink(b, { ...stopped('gap', 'offsets 6 to 6'), skipped: 3 })
  })

  it('at the very message that the destination refuses, or until the cause is gone', async () => {
    const [a, b] = await Promise.all([startCluster(), startCluster({ keys: true, maxKeys: 1 })])
    await Promise.all([...'aaabaca'].map((key, i) => a.client.stream('s').append('t', i, { key })))
    run(a, b)
    await untilLink(b, { ...stopped('refused', 'offset 3 of partition 0 is refused (LimitExceeded'), lag: 4 })
    await b.client.admin.skipLink('l')
    await untilLink(b, stopped('refused', 'offset 5'))
    await b.client.stream('s').declare({ retention: 'forever', keys: true, maxKeys: 2 })
    await untilBodies(b, [0, 1, 2, 4, 5, 6])
    await untilLink(b, { state: 'running', copied: 6, skipped: 1, lag: 0, lagMs: 0 })
  })
})

describe('a cycle', () => {
  it.each([
    ['of three', [1], undefined, 1],
    ['in which each cluster links to both others', [1, 2], 1, 2],
  ])('%s gives each cluster each message once', async (_, steps, maxHops, filtered) => {
    const clusters = await Promise.all([startCluster(), startCluster(), startCluster()])
    for (const [i, cluster] of clusters.entries()) {
      await append(cluster, i)
      for (const step of steps) run(cluster, clusters[(i + step) % 3]!, { name: `l${step}`, maxHops })
    }
    for (const cluster of clusters) {
      for (const step of steps) await untilLink(cluster, { filtered, copied: 3 - filtered }, `l${step}`)
      expect((await messagesIn(cluster)).map(({ body }) => body).sort()).toEqual([0, 1, 2])
    }
  })

  it('through the bindings of other streams ends too', async () => {
    const [a, b] = await Promise.all([startCluster({ bind: 't' }), startCluster({ bind: 't' })])
    for (const { client } of [a, b]) await client.stream('inbox').declare({ retention: 'forever' })
    run(a, b, { into: 'inbox' })
    run(b, a, { into: 'inbox' })
    await a.client.publish('t', 1)
    await untilLink(a, { filtered: 1, copied: 0 })
    await untilBodies(b, [1])
  })

  it('gives a restored cluster those of its own messages that the backup lacks', async () => {
    const [a, b] = await Promise.all([startCluster(), startCluster()])
    await append(a, 'before')
    const restored = await (await backUp(a))()
    await append(a, 'after')
    run(a, b)
    run(b, restored)
    await untilLink(restored, { filtered: 1, copied: 1 })
    await untilBodies(restored, ['before', 'after'])
  })
})
