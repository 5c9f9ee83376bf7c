/** Members compare the results of scripts. */
import { rmSync } from 'node:fs'
import { expect, it, onTestFinished, vi } from 'vitest'
import { TransactionKeyspace } from '../../../node/machine/redis/resident/keyspace.ts'
import { engine } from '../../../node/redis-keyspace/lua/engine.ts'
import { LoopbackMesh } from '../../integration/mesh.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { eventually } from '../../support/eventually.ts'
import { REDIS_PORT, redisAt } from './cluster.ts'

const SCRIPT = "redis.call('SET', 'key', ARGV[1]) return ARGV[2]"

type Line = { id: string; message: string; index?: number }

async function start(count: number, options = {}) {
  const mesh = closeAfterTest(await LoopbackMesh.prepare({ ...REDIS_PORT, checkpointBytes: 65_536, ...options }, count))
  const [lines, failures] = [[] as Line[], [] as Line[]]
  const startNode = async (id: string) => {
    const log = (message: string, fields?: object) => void lines.push({ ...fields, id, message })
    const node = await mesh.startNode(id, { logger: { debug: log, info: log, warn: log, error: log } })
    node.failed.catch(({ message }) => failures.push({ id, message }))
  }
  const untilLogged = (ids: readonly string[], text: string, afterIndex = 0) =>
    eventually(() =>
      ids.every((id) =>
        lines.some((line) => line.id === id && line.message.includes(text) && line.index! > afterIndex),
      ),
    )
  await Promise.all(mesh.ids.map(startNode))
  await mesh.ready()
  return { mesh, failures, startNode, untilLogged }
}

/** Simulates faulty memory: the first node that runs the next script writes another value, with the same work. */
function corruptWrite() {
  const spy = vi.spyOn(TransactionKeyspace.prototype, 'call')
  spy.mockImplementationOnce(function (this: TransactionKeyspace, args, ...rest) {
    return this.call(args.with(2, 'wrong'), ...rest)
  })
  onTestFinished(() => spy.mockRestore())
}

function corruptReply() {
  const spy = vi.spyOn(engine, 'run').mockImplementationOnce((...args) => String(engine.run(...args)).toUpperCase())
  onTestFinished(() => spy.mockRestore())
}

it('Only the node whose script wrote another value stops, and an empty directory repairs it', async () => {
  const { mesh, failures, startNode, untilLogged } = await start(3)
  corruptWrite()
  await redisAt(mesh).eval(SCRIPT, 0, 'right', 'reply')
  const { id, message } = await eventually(() => failures[0])
  const others = mesh.ids.filter((each) => each !== id)
  expect(message).toContain(`differ from those of the majority (${others.join(', ')})`)
  await untilLogged(others, 'the same script results')

  await mesh.stopNode(id)
  rmSync(mesh.dataDir(id), { recursive: true })
  await startNode(id)
  await untilLogged([id], 'the same script results')
  await mesh.ready()
  expect([await redisAt(mesh, id).get('key'), failures.length]).toEqual(['right', 1])
})

it('Two nodes whose replies differ report that, and neither stops', async () => {
  const { mesh, failures, untilLogged } = await start(2)
  corruptReply()
  await redisAt(mesh).eval(SCRIPT, 0, 'value', 'right')
  await untilLogged(mesh.ids, 'no majority agrees')
  expect([await redisAt(mesh, 'n2').get('key'), failures]).toEqual(['value', []])
})

it('A node that starts from a checkpoint, and runs scripts that only read, agrees with the others', async () => {
  const { mesh, failures, startNode, untilLogged } = await start(3)
  for (let i = 0; i < 10; i++) await redisAt(mesh, 'n3').eval(SCRIPT, 0, 'x'.repeat(30_000))
  await eventually(() => mesh.node('n3').status().checkpointIndex > 0)
  await mesh.stopNode('n3')
  await startNode('n3')
  await mesh.ready()
  const redis = redisAt(mesh, 'n3')
  for (let i = 0; i < 2; i++) await redis.eval_ro("return redis.call('STRLEN', 'key')", 0)
  const { appliedIndex } = mesh.node('n3').status()
  await redis.eval(SCRIPT, 0, 'last')
  await Promise.race([untilLogged(mesh.ids, 'the same script results', appliedIndex), mesh.node('n3').failed])
  expect(failures).toEqual([])
})

it.for([
  ['installs no checkpoint on which the others differ', true],
  ['installs a checkpoint once the others have compared it', false],
] as const)('A node that catches up %s', async ([, differs]) => {
  const { mesh, failures, startNode, untilLogged } = await start(3, {
    trailingLogBytesMax: 0,
    segmentBytes: 2 * 1024 * 1024,
  })
  await mesh.stopNode('n3')
  if (differs) corruptWrite()
  const redis = redisAt(mesh, 'n1')
  for (let i = 0; i < 80; i++) await redis.eval(SCRIPT, 0, 'x'.repeat(100_000))
  await startNode('n3')
  await untilLogged(['n3'], differs ? 'checkpoint install aborted' : 'checkpoint installed')
  if (differs) await untilLogged(['n1', 'n2'], 'no majority agrees')
  expect([mesh.node('n3').status().appliedIndex > 40, failures]).toEqual([!differs, []])
})
