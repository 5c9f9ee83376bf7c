/** A Redis server on loopback. It keeps everything in memory. */
import { existsSync, mkdtempSync, rmSync } from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { ServerProcess } from '../../../bench/brokers/server-process.ts'
import { RespSocket } from './resp.ts'

/** The folders into which scripts/install-programs.js puts the servers. */
export const RELEASES = ['redis-8.8.0', 'redis-6.2.6', 'valkey-9.1.0'] as const
export type Release = (typeof RELEASES)[number]

/** Resolves with the function that stops it. `flags` are further settings. */
export async function startRedis(
  port: number,
  flags: readonly string[] = [],
  release: Release = RELEASES[0],
): Promise<() => Promise<void>> {
  const bin = path.resolve(import.meta.dirname, '../../../node_modules/.cache', release, 'bin')
  const program = path.join(bin, `${release.split('-')[0]}-server`)
  if (!existsSync(program)) throw new Error(`${release} is missing: run \`node scripts/install-programs.js redis\``)
  const folder = mkdtempSync(path.join(os.tmpdir(), 'meshmq-redis-'))
  // `hz` is the precision of the timeouts of blocked commands.
  const settings = ['--bind', '127.0.0.1', '--port', `${port}`, '--dir', folder, '--save', '', '--hz', '500']
  const server = new ServerProcess('Redis', [program, ...settings, ...flags], path.join(folder, 'out'))
  await server.ready(async () => (await RespSocket.open(port)).close())
  return async () => {
    await server.stop()
    rmSync(folder, { recursive: true, force: true })
  }
}
