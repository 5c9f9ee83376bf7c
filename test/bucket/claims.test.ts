// @needs nothing
/** Copied data directories, wrong endpoints and replicas of the bucket, on whole simulated nodes (ADR 53). */
import { describe, expect, it } from 'vitest'
import type { MissingObjects } from '../../client/index.ts'
import { claimIntervalOf } from '../../node/bucket/claims/claimer.ts'
import { Claims, type ClaimsOptions } from '../../node/bucket/claims/claims.ts'
import { NOTICE_MS_MIN } from '../../node/bucket/claims/notices.ts'
import { UPLOAD_MS_MAX } from '../../node/bucket/upload.ts'
import { Cluster } from '../streams/support/cluster.ts'
import { oldCluster } from '../streams/support/old-directories.ts'
import { bucketCluster, DELETE_AFTER_MS, SimulatedBucket, warningsOf } from './simulated.ts'

const PLENTY = 2 ** 30

function usageOf({ leader }: Cluster) {
  return leader.core!.replica.machine.bucket.usage()!
}

function claimsIn({ objects }: SimulatedBucket): string[] {
  return [...objects.keys()].filter((key) => key.includes('/claim.'))
}

function cloneOf({ objects }: SimulatedBucket): SimulatedBucket {
  const clone = new SimulatedBucket()
  for (const [key, bytes] of objects) clone.objects.set(key, bytes)
  return clone
}

function changesIn({ calls }: SimulatedBucket): string[] {
  const changes = calls.filter(({ method, key }) => !['get', 'list'].includes(method) && !key.includes('access-test'))
  return changes.map(({ method, key }) => `${method} ${key}`)
}

/** Restarts all nodes with another endpoint. */
async function useStore(cluster: Cluster, storeOf: (name: string) => SimulatedBucket, localBytes = 0) {
  for (const node of cluster.nodes) {
    await cluster.run(node.stop())
    node.bucket = { open: (clock, name) => storeOf(name).open(node.id, clock), localBytes }
  }
  await start(cluster)
}

async function start(cluster: Cluster) {
  await cluster.restart()
  cluster.client = await cluster.connect()
}

async function evictedCluster(nodes: number) {
  const scene = await bucketCluster({ nodes })
  await scene.cluster.append(14)
  await scene.evicted()
  return { ...scene, folder: usageOf(scene.cluster).folder, keys: scene.liveKeys() }
}

describe('a copy of the data directories', () => {
  it.each([1, 3])('takes a folder of its own, and deletes nothing of the %i original nodes', async (nodes) => {
    const { cluster, store, folder, keys } = await evictedCluster(nodes)
    const staging = cluster.copy()
    await start(cluster)
    await cluster.pass(3_000)
    await start(staging)
    await staging.until(() => usageOf(staging).folder !== folder && usageOf(staging).borrowed === 0)
    expect([await staging.gapsAt(staging.leader), store.segmentKeys.length]).toEqual([[], 2 * keys.length])
    await staging.run(staging.client.stream('s').delete())
    await staging.until(() => store.segmentKeys.length === keys.length)
    expect([store.segmentKeys, usageOf(cluster).folder]).toEqual([keys.toSorted(), folder])
    expect([...store.objects.keys()].filter((key) => key.includes('borrowed-by'))).toEqual([])
  })

  it('leaves the folder to an original that keeps running, although its next claim is not due yet', async () => {
    const { cluster, admin, store, folder } = await evictedCluster(1)
    const deleteAfterMs = 80_000
    await cluster.run(admin.setBucket('s3://acme/prod', { deleteAfterMs }))
    await cluster.pass(3 * claimIntervalOf({ deleteAfterMs }))
    const claims = claimsIn(store).join()
    await cluster.until(() => claimsIn(store).join() !== claims)
    await cluster.pass(1_000)
    const staging = cluster.copy({ keepsRunning: true })
    await start(staging)
    await staging.pass(4 * claimIntervalOf({ deleteAfterMs }))
    expect([usageOf(cluster).folder === folder, usageOf(staging).folder === folder]).toEqual([true, false])
  })

  it.each([1, 3])('of %i nodes that may not delete takes a folder, and leaves few test objects', async (nodes) => {
    const { cluster, store, folder } = await evictedCluster(nodes)
    const [staging, claims] = [cluster.copy(), claimsIn(store)]
    for (const node of staging.nodes) node.bucket = { open: (clock) => store.open('staging', clock), localBytes: 0 }
    store.fault = ({ node, method }) => node === 'staging' && method === 'delete' && 'down'
    await start(cluster)
    await cluster.until(() => !claims.some((key) => store.objects.has(key)))
    await start(staging)
    await staging.until(() => usageOf(staging).folder !== folder && usageOf(staging).borrowed === 0)
    await staging.pass(20_000)
    // Each node leaves one object in each folder, and one from the test of the members' agreement.
    expect([...store.objects.keys()].filter((key) => key.includes('access-test')).length).toBeLessThanOrEqual(3 * nodes)
    expect(usageOf(cluster).folder).toBe(folder)
  })

  it('deletes nothing if it reaches the store only when its deletions are due', async () => {
    const { cluster, store, keys } = await evictedCluster(1)
    const staging = cluster.copy()
    let isDown = true
    staging.nodes[0]!.bucket = { open: (clock) => store.open('staging', clock), localBytes: 0 }
    store.fault = (call) => isDown && call.node === 'staging' && 'down'
    await start(staging)
    await start(cluster)
    await staging.run(staging.client.stream('s').delete())
    await staging.pass(3 * DELETE_AFTER_MS)
    isDown = false
    await staging.until(() => usageOf(staging).deletions === 0)
    expect(store.segmentKeys).toEqual(keys.toSorted())
  })

  it('that was started first keeps the folder, and deletes only when the original has copied the objects', async () => {
    const { cluster, store, folder, keys } = await evictedCluster(1)
    const staging = cluster.copy()
    await start(staging)
    await staging.pass(3_000)
    store.fault = ({ method }) => method === 'copy' && 'stalled'
    await start(cluster)
    await staging.run(staging.client.stream('s').delete())
    await staging.pass(4 * DELETE_AFTER_MS)
    expect([store.segmentKeys, usageOf(staging).folder]).toEqual([keys.toSorted(), folder])
    expect((await staging.run(staging.client.admin.bucketStatus()))!.borrowers).toEqual([usageOf(cluster).folder])
    store.fault = () => false
    await staging.until(() => usageOf(staging).deletions === 0)
    expect([await cluster.gapsAt(cluster.leader), store.segmentKeys.length]).toEqual([[], keys.length])
  })

  it("does not take the original's new objects for orphans", async () => {
    const { cluster, store, uploaded, liveKeys } = await evictedCluster(1)
    const staging = cluster.copy()
    await start(cluster)
    await cluster.append(8)
    await uploaded()
    store.ageMs = 3 * UPLOAD_MS_MAX
    await start(staging)
    await staging.run(staging.client.admin.checkBucket({ deleteOrphans: true }))
    expect(store.segmentKeys).toEqual(expect.arrayContaining(liveKeys()))
  })

  it('that is switched off while it borrows delays the deletions until its notice expires', async () => {
    const { cluster, store } = await evictedCluster(1)
    const staging = cluster.copy()
    await start(cluster)
    await cluster.pass(3_000)
    store.fault = ({ method }) => method === 'copy' && 'down'
    await start(staging)
    await staging.until(() => [...store.objects.keys()].some((key) => key.includes('borrowed-by')))
    staging.nodes[0]!.crash()
    await cluster.run(cluster.client.stream('s').delete())
    await cluster.pass(2 * DELETE_AFTER_MS)
    expect(store.segmentKeys).toHaveLength(3)
    store.ageMs = NOTICE_MS_MIN + 1
    await cluster.until(() => ![...store.objects.keys()].some((key) => /borrowed-by|\.seg\./.test(key)))
  })
})

it('a comparison with an empty store gives up if the cluster renews its claim each time meanwhile', async () => {
  const { cluster } = await evictedCluster(1)
  const { machine } = cluster.leader.core!.replica
  let catchUps = 0
  const claims = new Claims({
    machine,
    store: () => ({ async *list() {} }),
    catchUp: async () => {
      expect(++catchUps).toBeLessThan(40)
      await cluster.pass(claimIntervalOf(machine.bucket.current!) + 2_000)
    },
  } as unknown as ClaimsOptions)
  await expect(claims.compare()).rejects.toThrow('has changed during each comparison')
  expect(claims.isOtherStore).toBe(false)
})

it('a cluster that never runs for long still renews its claim', async () => {
  const { cluster, admin, store } = await evictedCluster(1)
  await cluster.run(admin.setBucket('s3://acme/prod', { deleteAfterMs: 80_000 }))
  const claims = claimsIn(store)
  for (let boot = 0; boot < 7; boot++) {
    cluster.leader.crash()
    await cluster.restart()
    await cluster.pass(5_000)
  }
  expect(claimsIn(store)).not.toEqual(claims)
})

it('elections, restarts and a follower that lags never look like a copy, and few claims stay', async () => {
  const { cluster, store, folder } = await evictedCluster(3)
  for (let round = 0; round < 4; round++) {
    const node = round % 2 === 0 ? cluster.leader : cluster.followers[0]!
    node.pause()
    await cluster.pass(4_000)
    node.resume()
    await cluster.pass(1_500)
    cluster.leader.crash()
    await cluster.restart()
  }
  await cluster.pass(3_000)
  expect([usageOf(cluster).folder, cluster.nodes.map(warningsOf)]).toEqual([folder, ['', '', '']])
  expect(claimsIn(store).length).toBeLessThanOrEqual(4)
})

describe('with another store on all nodes', () => {
  it.each(['an empty store', 'an older copy of the bucket'])(
    'nothing changes in %s or in the right one',
    async (kind) => {
      const { cluster, store, uploaded, liveKeys, copiesOn } = await bucketCluster({ localBytes: PLENTY })
      await cluster.append(7)
      await uploaded()
      const other = kind === 'an empty store' ? new SimulatedBucket() : cloneOf(store)
      await cluster.append(8)
      await uploaded()
      await cluster.pass(3_000)
      const keys = liveKeys()
      await useStore(cluster, () => other)
      await cluster.append(8)
      await cluster.pass(4 * DELETE_AFTER_MS)
      const { admin } = cluster.client
      for (const call of [admin.checkBucket({ full: true }), admin.acceptObjectLoss(keys.at(-1)!)].map((each) =>
        each.then(() => '', String),
      ))
        expect(await cluster.run(call)).toContain("lacks the cluster's last claim")
      expect([changesIn(other), liveKeys(), cluster.nodes.map((node) => copiesOn(node).length)]).toEqual([
        [],
        keys,
        [3, 3, 3],
      ])
      expect(warningsOf(cluster.leader)).toBe('work with the bucket fails on this node: see meshmq bucket status')
      await useStore(cluster, () => store)
      await uploaded()
      await cluster.pass(2 * DELETE_AFTER_MS)
      expect([store.segmentKeys, warningsOf(cluster.leader)]).toEqual([expect.arrayContaining(keys), ''])
    },
  )

  it("the cluster neither moves into its staging system's copy of the bucket, nor evicts there", async () => {
    const { cluster, store, uploaded, copiesOn } = await bucketCluster({ nodes: 1, localBytes: PLENTY })
    await cluster.append(14)
    await uploaded()
    const [{ folder }, staging, other] = [usageOf(cluster), cluster.copy(), cloneOf(store)]
    await useStore(staging, () => other, PLENTY)
    await staging.append(40)
    await start(cluster)
    await cluster.pass(5_000)
    await cluster.checkpoint()
    await useStore(cluster, () => other)
    await cluster.pass(15_000)
    expect([usageOf(cluster).folder, copiesOn(cluster.leader).length]).toEqual([folder, 3])
  })

  it('readers skip nothing, and no object counts as damaged', async () => {
    const { cluster, store, admin, keys } = await evictedCluster(1)
    const saved = store.objects.get(keys[0]!)!
    store.objects.delete(keys[0]!)
    await cluster.run(admin.acceptObjectLoss(keys[0]!))
    store.objects.set(keys[0]!, saved)
    const other = new SimulatedBucket()
    await useStore(cluster, () => other)
    const first = cluster.client.stream('s').read({ follow: false })[Symbol.asyncIterator]().next()
    await expect(cluster.run(first)).rejects.toMatchObject({ retryable: true })
    expect((await cluster.run(cluster.client.admin.bucketStatus()))!.members).toMatchObject([{ damaged: 0 }])
  })

  it('an upload is not recorded if the store changes under a running node', async () => {
    const { cluster, store, admin, liveKeys } = await bucketCluster({ nodes: 1 })
    await cluster.run(admin.setBucket('s3://acme/prod', { deleteAfterMs: 3_600_000 }))
    await cluster.pass(3_000)
    store.objects.clear()
    await cluster.append(7)
    await cluster.until(() => warningsOf(cluster.leader) !== '')
    expect(liveKeys()).toEqual([])
  })
})

describe('bucket set', () => {
  async function set(cluster: Cluster, url: string, acceptMissing = false) {
    const missing: MissingObjects[] = []
    await cluster.run(
      cluster.client.admin.setBucket(url, { acceptMissing, onMissing: (given) => void missing.push(given) }),
    )
    return missing[0]?.faults.map(({ key }) => key)
  }

  it('succeeds for all of several clients that set the first bucket at once', async () => {
    const store = new SimulatedBucket()
    const cluster = await Cluster.start({
      prepare(node) {
        node.bucket = { open: (clock) => store.open(node.id, clock), localBytes: 0 }
      },
    })
    const clients = []
    for (const node of cluster.nodes) clients.push(await cluster.connect([node]))
    await cluster.run(Promise.all(clients.map(({ admin }) => admin.setBucket('s3://acme/prod'))))
    const { path, claim } = cluster.leader.core!.replica.machine.bucket.current!
    expect(claimsIn(store)).toContain(path + claim!.name)
  })

  it('changes to a replica, and says which objects it lacks', async () => {
    const { cluster, store, folder, keys } = await evictedCluster(3)
    const [replica, empty] = [cloneOf(store), new SimulatedBucket()]
    replica.objects.delete(keys[2]!)
    store.fault = () => 'down'
    await useStore(cluster, (name) => ({ acme: store, acme_west: replica })[name] ?? empty)
    await cluster.until(() => cluster.nodes.every((node) => warningsOf(node) !== ''))
    await expect(set(cluster, 's3://typo/prod')).rejects.toThrow("none of the cluster's 3 objects")
    await expect(set(cluster, 's3://acme_west/other')).rejects.toThrow('the prefix cannot change')
    expect(await set(cluster, 's3://acme_west/prod')).toEqual([keys[2]])
    const { members } = (await cluster.run(cluster.client.admin.bucketStatus()))!
    expect(members.map(({ problem }) => problem)).toEqual([undefined, undefined, undefined])
    await cluster.until(() => cluster.nodes.every((node) => warningsOf(node).startsWith('1 object in the bucket')))
    await cluster.run(cluster.client.admin.acceptObjectLoss(keys[2]!))
    expect([await cluster.gapsAt(cluster.leader), usageOf(cluster).folder]).toEqual([[8, 9, 10, 11], folder])
  })

  it('changes to a replica while a member is down', async () => {
    const { cluster, store } = await evictedCluster(3)
    const replica = cloneOf(store)
    store.fault = () => 'down'
    await useStore(cluster, (name) => (name === 'west' ? replica : store))
    cluster.client = await cluster.connect([cluster.leader])
    cluster.followers[0]!.crash()
    await cluster.pass(1_000)
    await set(cluster, 's3://west/prod')
    expect(await cluster.gapsAt(cluster.leader)).toEqual([])
  })

  it('recovers from deleted claims', async () => {
    const { cluster, store, evicted } = await evictedCluster(1)
    await cluster.until(() => store.calls.at(-1)!.method === 'list')
    for (const key of claimsIn(store)) store.objects.delete(key)
    await cluster.until(() => warningsOf(cluster.leader) !== '')
    expect(await set(cluster, 's3://acme/prod')).toBeUndefined()
    await cluster.append(8)
    await evicted()
    expect(warningsOf(cluster.leader)).toBe('')
  })

  it('gives a copy of the cluster a folder of its own, although the claims were deleted', async () => {
    const { cluster, store, keys } = await evictedCluster(1)
    const staging = cluster.copy()
    for (const key of claimsIn(store)) store.objects.delete(key)
    await start(staging)
    await set(staging, 's3://acme/prod')
    await staging.run(staging.client.stream('s').delete())
    await staging.pass(3 * DELETE_AFTER_MS)
    expect(store.segmentKeys).toEqual(keys.toSorted())
  })

  it('accepts an empty store only on request, and a return to the first one repairs from the originals', async () => {
    const { cluster, store, uploaded, liveKeys } = await bucketCluster({ nodes: 1, localBytes: PLENTY })
    await cluster.append(10)
    await uploaded()
    const [keys, other] = [liveKeys(), new SimulatedBucket()]
    await useStore(cluster, () => other, PLENTY)
    await expect(set(cluster, 's3://acme/prod')).rejects.toThrow('--accept-missing')
    other.fault = ({ method, key }) => method === 'delete' && key.includes('.seg.') && 'down'
    expect(await set(cluster, 's3://acme/prod', true)).toEqual(keys.toSorted())
    await cluster.until(() => liveKeys().every((key) => other.objects.has(key)))
    await useStore(cluster, () => other)
    await cluster.until(
      () => cluster.leader.core!.bucket.metrics()!.downloadedBytes > 0 && warningsOf(cluster.leader) !== '',
    )
    await cluster.pass(8_000)
    await useStore(cluster, () => store)
    expect(await set(cluster, 's3://acme/prod')).toEqual(liveKeys().toSorted())
    store.fault = ({ method }) => method === 'copy' && 'stalled'
    await expect(cluster.run(cluster.client.admin.acceptObjectLoss(liveKeys()[0]!))).rejects.toThrow(
      'an earlier object',
    )
    await cluster.pass(3 * DELETE_AFTER_MS)
    expect(store.segmentKeys).toEqual(keys.toSorted())
    store.fault = () => false
    await cluster.until(() => store.segmentKeys.join() === liveKeys().toSorted().join())
    expect(await cluster.gapsAt(cluster.leader)).toEqual([])
  })
})

describe('the folder of machine version 6', () => {
  async function upgrade(storeOf: (given: SimulatedBucket) => SimulatedBucket, name = 'offloaded-3') {
    const { cluster, objects } = await oldCluster(name)
    const store = new SimulatedBucket()
    for (const [key, bytes] of objects) store.objects.set(key, bytes)
    expect(claimsIn(store)).toEqual([])
    const used = storeOf(store)
    for (const node of cluster.nodes) node.bucket = { open: (clock) => used.open(node.id, clock), localBytes: 0 }
    const copy = cluster.copy()
    await start(cluster)
    return { cluster, used, copy }
  }

  it('gets its first claim without an operator, although an object is missing', async () => {
    const { cluster, used } = await upgrade((store) => {
      store.objects.delete(store.segmentKeys[0]!)
      return store
    })
    await cluster.until(() => cluster.leader.core!.replica.machine.bucket.current!.claim !== undefined)
    expect(claimsIn(used)).toHaveLength(1)
  })

  it('loses nothing to a copy that is upgraded later', async () => {
    const { cluster, used: store, copy: staging } = await upgrade((given) => given, 'offloaded-1')
    const keys = store.segmentKeys
    await cluster.until(() => claimsIn(store).length > 0)
    await start(staging)
    await staging.run(staging.client.stream('s').delete())
    await staging.pass(3 * DELETE_AFTER_MS)
    expect(store.segmentKeys).toEqual(expect.arrayContaining(keys))
    expect(usageOf(staging).folder).not.toBe(usageOf(cluster).folder)
  })

  it('gets no claim in a store that has only its older objects', async () => {
    const { cluster, used } = await upgrade((store) => {
      const older = new SimulatedBucket()
      older.objects.set(store.segmentKeys[0]!, store.objects.get(store.segmentKeys[0]!)!)
      return older
    })
    await cluster.pass(15_000)
    const { members } = (await cluster.run(cluster.client.admin.bucketStatus()))!
    expect([changesIn(used), members[0]!.problem]).toEqual([[], expect.stringContaining('newest objects')])
  })
})
