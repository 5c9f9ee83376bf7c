/** Runs programs for Celery and BullMQ against the Redis ports of three nodes. Each program ends its own workers. */
import { readdirSync } from 'node:fs'
import path from 'node:path'
import process from 'node:process'
import { it } from 'vitest'
import { useCluster } from '../adapters/redis/cluster.ts'
import { runThroughFailover } from './failover.ts'
import { runProgram } from './run-program.ts'

/** `node scripts/install-programs.js celery` puts it here. */
const PYTHON = path.resolve(import.meta.dirname, '../../node_modules/.cache/celery-5.7.0/bin/python')
const folder = path.join(import.meta.dirname, 'programs')
const programs = readdirSync(folder).filter((name) => /\.(py|mjs)$/.test(name))
const mesh = useCluster(3)

it.for(programs)('%s', async (name, { expect, signal }) => {
  const node = mesh().node(mesh().ids[programs.indexOf(name) % 3]!)
  const stdout = await runProgram(
    name.endsWith('.py') ? PYTHON : process.execPath,
    path.join(folder, name),
    node,
    signal,
  )
  expect(stdout).toMatch(/passed\n$/)
})

it('Celery and BullMQ find the new leader through the sentinels', async ({ signal }) => {
  await runThroughFailover({ 'celery-app.py': PYTHON, 'bullmq-app.mjs': process.execPath }, signal)
})
