/** Tests `admin.groups`, `admin.group` and the seek with groups of all three kinds. */
import kafkajs from 'kafkajs'
import { expect, it } from 'vitest'
import type { GroupKind, ReadFrom, UserRights } from '../../../client/index.ts'
import { RawClient } from '../../../client/raw/index.ts'
import { runCli } from '../../cli/run-cli.ts'
import { newKey, redisAt, useCluster } from '../redis/cluster.ts'

const token = 'a-token-that-nobody-guesses-in-time'
const mesh = useCluster(1, { tokens: [token] })
const joining = { client: 'app', host: '127.0.0.1', sessionTimeoutMs: 1_800_000, rebalanceTimeoutMs: 1_800_000 }

/** A stream of 40 entries, most of them in segments, with a Kafka group and a Redis group at its end. */
async function setUp() {
  const [client, redis] = [await mesh().client('n1', { token }), redisAt(mesh(), 'n1', { password: token })]
  const [stream, group, raw] = [newKey(), newKey(), RawClient.of(client)]
  await client.stream(stream).declare({ retention: 'forever', segmentBytes: 16_384 })
  await Promise.all(Array.from({ length: 38 }, (_, i) => redis.xadd(stream, `${i + 1}-0`, 'v', 'x'.repeat(2_000))))
  for (const id of ['39-0', '40-0']) await redis.xadd(stream, id, 'v', 'x')
  await redis.xgroup('CREATE', stream, group, '$')
  const offsets = [{ stream, partition: 0, offset: 40, metadata: '' }]
  await raw.command({ type: 'commitOffsets', group, member: '', generation: -1, offsets })
  const readId = async () => {
    const reply = await redis.xreadgroup('GROUP', group, 'worker', 'COUNT', 1, 'STREAMS', stream, '>')
    return (reply as [string, [string][]][] | null)?.[0]?.[1][0]?.[0]
  }
  const named = (kind: GroupKind) => ({ stream, group, kind })
  return { client, admin: client.admin, raw, redis, stream, group, readId, named }
}

it.each(['sdk', 'kafka', 'redis'] as const)(
  'A seek moves only the group of the kind %s, as its dry run says',
  async (kind) => {
    const { client, admin, redis, stream, group, named } = await setUp()
    await client.stream(stream).group(group).declare({ start: 'new' })
    await redis.xtrim(stream, 'MAXLEN', 38)
    const lags = async () =>
      Object.fromEntries((await admin.groups({ stream })).groups.map((row) => [row.kind, row.lag]))
    const steps: [ReadFrom, number][] = [
      ['first', 38],
      [{ offset: 7 }, 33],
      ['last', 1],
      [{ time: Date.UTC(2000) }, 38],
      ['new', 0],
    ]
    let before = 0
    for (const [to, after] of steps) {
      expect(await admin.seekGroup(named(kind), to, { dryRun: true })).toEqual({ before, after })
      expect(await admin.seekGroup(named(kind), to)).toEqual({ before, after })
      expect(await lags()).toEqual({ sdk: 0, kafka: 0, redis: 0, [kind]: after })
      before = after
    }
    await expect(admin.seekGroup(named(kind), { offset: 1 })).rejects.toMatchObject({ code: 'OffsetGone' })
    await expect(admin.seekGroup(named(kind), { offset: 41 })).rejects.toMatchObject({ code: 'Validation' })
    await expect(admin.seekGroup({ stream, group: 'none', kind }, 'new')).rejects.toMatchObject({ code: 'NotFound' })
  },
)

it('A Redis consumer continues at the offset of a seek, and keeps its pending entries', async () => {
  const { admin, redis, stream, readId, named } = await setUp()
  for (const offset of [0, 5, 38, 39, 40]) {
    await admin.seekGroup(named('redis'), { offset })
    expect(await redis.xinfo('GROUPS', stream)).toEqual([expect.arrayContaining([`${offset}-0`])])
    expect(await readId()).toBe(offset < 40 ? `${offset + 1}-0` : undefined)
  }
  expect(await admin.group(named('redis'))).toMatchObject({
    memberList: [{ id: 'worker', inFlight: 4 }],
    deliveries: ['1-0', '6-0', '39-0', '40-0'].map((id) => ({ id, member: 'worker', attempt: 1 })),
  })
})

it('Kafka groups of both protocols show their members before any commit, and then allow only a dry run', async () => {
  const { client, admin, raw } = await setUp()
  const [stream, member, userData] = [newKey(), 'm', Buffer.alloc(0)]
  await client.stream(stream).declare({ retention: 'forever', partitions: 3 })
  await client.stream(stream).append('new', 1)
  const subscription = { topics: [stream], regex: '', matches: [] }
  await raw.command({ type: 'reconcileGroupMember', group: 'modern', member, epoch: 0, subscription, ...joining })
  const { MemberMetadata, MemberAssignment } = kafkajs.AssignerProtocol
  const metadata = MemberMetadata.encode({ version: 0, topics: [stream], userData }).toString('base64')
  const assignment = MemberAssignment.encode({ version: 0, assignment: { [stream]: [2, 0] }, userData }).toString(
    'base64',
  )
  const [classic, protocols] = [{ group: 'classic', member }, [{ name: 'range', metadata }]]
  await raw.command({
    type: 'joinConsumerGroup',
    ...classic,
    ...joining,
    isNew: true,
    protocolType: 'consumer',
    protocols,
  })
  expect((await admin.groups({ stream })).groups).toMatchObject([{ condition: 'rebalancing' }, { group: 'modern' }])
  await raw.command({ type: 'syncConsumerGroup', ...classic, generation: 1, assignments: [{ member, assignment }] })
  for (const [group, partitions] of Object.entries({ modern: [0, 1, 2], classic: [0, 2] })) {
    expect((await admin.group({ stream, group })).memberList).toEqual([
      { id: member, client: 'app', host: '127.0.0.1', partitions },
    ])
    expect(await admin.seekGroup({ stream, group }, 'first', { dryRun: true })).toEqual({ before: 0, after: 1 })
    await expect(admin.seekGroup({ stream, group }, 'first')).rejects.toThrow('stop them first')
    expect((await admin.group({ stream, group })).lag).toBe(0)
  }
})

it('Users see and move a group only as its own protocol allows', async () => {
  const { client, admin, stream, group, named } = await setUp()
  await client.stream(stream).group(group).declare({ start: 'new' })
  const allowedWith = async (rights: UserRights) => {
    const [user, kinds] = [newKey(), ['kafka', 'redis', 'sdk'] as const]
    await admin.setUser(user, { password: token, rights })
    const own = (await mesh().client('n1', { user, password: token })).admin
    const allowed = async (call: (kind: GroupKind) => Promise<unknown>) => {
      const codes = await Promise.all(
        kinds.map((kind) =>
          call(kind).then(
            () => kind,
            ({ code }) => code,
          ),
        ),
      )
      return codes.filter((code) => code !== 'Forbidden').join()
    }
    const sees = await allowed((kind) => own.group(named(kind)))
    expect((await own.groups({ stream })).groups.map(({ kind }) => kind).join()).toBe(sees)
    return { sees, moves: await allowed((kind) => own.seekGroup(named(kind), 'first')) }
  }
  expect(await allowedWith({ observe: true })).toEqual({ sees: 'kafka,redis,sdk', moves: '' })
  expect(await allowedWith({ read: [group] })).toEqual({ sees: '', moves: '' })
  expect(await allowedWith({ read: [stream] })).toEqual({ sees: 'redis', moves: '' })
  expect((await admin.groups({ stream })).groups.map(({ lag }) => lag)).toEqual([0, 0, 0])
  expect(await allowedWith({ read: [stream, group], configure: [stream] })).toEqual({
    sees: 'kafka,redis',
    moves: 'kafka,redis',
  })
})

it('meshmq group seek asks for the kind if the name is ambiguous', async () => {
  const { stream, group, readId } = await setUp()
  const environment = { MESHMQ_SERVERS: mesh().url('n1'), MESHMQ_TOKEN: token }
  const seek = (...flags: string[]) =>
    runCli(['group', 'seek', stream, group, '--offset', '30', ...flags], { environment })
  expect((await seek()).stderr).toContain('name its kind')
  expect((await seek('--kind', 'kafka', '--dry-run')).stdout).toBe('the lag would change from 0 to 10 messages\n')
  for (const kind of ['kafka', 'redis'])
    expect((await seek('--kind', kind)).stdout).toBe('the lag has changed from 0 to 10 messages\n')
  expect(await readId()).toBe('31-0')
})
