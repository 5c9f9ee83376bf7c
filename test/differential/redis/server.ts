/** A Redis server on loopback. It keeps everything in memory. */
import { existsSync, mkdtempSync, rmSync } from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { ServerProcess } from '../../../bench/brokers/server-process.ts'
import { RespSocket } from './resp.ts'

/** Where scripts/install-programs.js puts Redis, unless MESHMQ_REDIS_SERVER names another release, or Valkey. */
const PROGRAM =
  process.env.MESHMQ_REDIS_SERVER ??
  path.resolve(import.meta.dirname, '../../../node_modules/.cache/redis-8.8.0/bin/redis-server')

/** Resolves with the function that stops it. `flags` are further settings. */
export async function startRedis(port: number, flags: readonly string[] = []): Promise<() => Promise<void>> {
  if (!existsSync(PROGRAM)) throw new Error('Redis is missing: run `node scripts/install-programs.js redis`')
  const folder = mkdtempSync(path.join(os.tmpdir(), 'meshmq-redis-'))
  // `hz` is the precision of the timeouts of blocked commands.
  const settings = ['--bind', '127.0.0.1', '--port', `${port}`, '--dir', folder, '--save', '', '--hz', '500']
  const server = new ServerProcess('Redis', [PROGRAM, ...settings, ...flags], path.join(folder, 'out'))
  await server.ready(async () => (await RespSocket.open(port)).close())
  return async () => {
    await server.stop()
    rmSync(folder, { recursive: true, force: true })
  }
}
