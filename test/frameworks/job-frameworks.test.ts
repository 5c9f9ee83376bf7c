// @needs job-frameworks
/**
 * Runs programs for the job frameworks that CI does not install, against the Redis port of three nodes. A program whose
 * name contains `at-a-limit` gets a cluster of its own, whose queues hold 5 messages.
 */
import { readdirSync } from 'node:fs'
import path from 'node:path'
import { it } from 'vitest'
import { REDIS_PORT, useCluster } from '../adapters/redis/cluster.ts'
import { LoopbackMesh } from '../integration/mesh.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { runThroughFailover } from './failover.ts'
import { runProgram } from './run-program.ts'

const pythonOf = (environment: string) =>
  path.resolve(import.meta.dirname, '../../node_modules/.cache', environment, 'bin/python')
/** `node scripts/install-programs.js job-frameworks` installs them. */
const interpreters: Record<string, string> = {
  '.py': pythonOf('rq-3.1.0-huey-3.6.3'),
  '.rb': 'ruby',
  '.php': 'php',
}
/** The frameworks that have an environment of their own. The names of their programs begin with the framework's name. */
const pythons: Record<string, string> = { arq: pythonOf('arq-0.28.0'), pydocket: pythonOf('pydocket-0.36.5') }
const folder = path.join(import.meta.dirname, 'job-programs')
const programs = readdirSync(folder).filter((name) => path.extname(name) in interpreters)
/** The same script builds it from `job-programs/asynq`. Its argument is the name of a queue. */
const asynq = path.resolve(import.meta.dirname, '../../node_modules/.cache/asynq-jobs')
const shared = useCluster(3)

async function startLimited(): Promise<LoopbackMesh> {
  const mesh = closeAfterTest(await LoopbackMesh.start(REDIS_PORT, 3))
  await (await mesh.client('n1')).admin.setQueues('#', { maxLength: 5, overflow: 'reject' })
  return mesh
}

it('asynq', async ({ expect, signal }) => {
  expect(await runProgram(asynq, 'mail', shared().node('n2'), signal)).toBe('passed\n')
})

it.for(programs)('%s', async (name, { expect, signal }) => {
  const mesh = name.includes('at-a-limit') ? await startLimited() : shared()
  const node = mesh.node(mesh.ids[programs.indexOf(name) % 3]!)
  const interpreter = pythons[name.split('-')[0]!] ?? interpreters[path.extname(name)]!
  const output = await runProgram(interpreter, path.join(folder, name), node, signal)
  expect(output).toMatch(/passed\n$/)
})

it('RQ and Sidekiq find the new leader through the sentinels', async ({ signal }) => {
  await runThroughFailover({ 'rq-app.py': interpreters['.py']!, 'sidekiq-app.rb': interpreters['.rb']! }, signal)
})

it('pydocket loses no running, waiting, delayed or recurring task when the leader is killed', async ({ signal }) => {
  await runThroughFailover({ 'pydocket-app.py': pythons.pydocket! }, signal)
})
