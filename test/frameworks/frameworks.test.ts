/** Runs programs for Celery and BullMQ against the Redis ports of three nodes. Each program ends its own workers. */
import { execFile } from 'node:child_process'
import { readdirSync } from 'node:fs'
import path from 'node:path'
import process from 'node:process'
import { promisify } from 'node:util'
import { it } from 'vitest'
import { useCluster } from '../adapters/redis/cluster.ts'

/** `node scripts/install-programs.js celery` puts it here. */
const PYTHON = path.resolve(import.meta.dirname, '../../node_modules/.cache/celery-5.7.0/bin/python')
const folder = path.join(import.meta.dirname, 'programs')
const programs = readdirSync(folder).filter((name) => /\.(py|mjs)$/.test(name))
const mesh = useCluster(3)

it.for(programs)('%s', async (name, { expect, signal }) => {
  const port = mesh().node(mesh().ids[programs.indexOf(name) % 3]!).adapterPorts.redis
  const options = { env: { ...process.env, REDIS: `redis://127.0.0.1:${port}` }, signal, killSignal: 'SIGINT' as const }
  const { stdout } = await promisify(execFile)(
    name.endsWith('.py') ? PYTHON : process.execPath,
    [path.join(folder, name)],
    options,
  )
  expect(stdout).toMatch(/passed\n$/)
})
