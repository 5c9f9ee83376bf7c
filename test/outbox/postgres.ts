/** A PostgreSQL server for one test. It listens only on a Unix socket in its own folder. */
import { execFileSync } from 'node:child_process'
import { chownSync, existsSync, mkdtempSync, readdirSync, rmSync } from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import process from 'node:process'
import pg from 'pg'
import { closeAfterTest } from '../support/close-after-test.ts'

/** Debian's package has a folder here for each release. `scripts/install-programs.js postgres` installs it. */
const RELEASES = '/usr/lib/postgresql'
const NOBODY = 65_534

export function startPostgres() {
  const folder = mkdtempSync(path.join(os.tmpdir(), 'meshmq-postgres-'))
  // PostgreSQL refuses to run as root.
  const owner = process.getuid!() === 0 ? { uid: NOBODY, gid: NOBODY } : undefined
  if (owner !== undefined) chownSync(folder, owner.uid, owner.gid)
  const programs = readdirSync(RELEASES)
    .map((release) => path.join(RELEASES, release, 'bin'))
    .findLast((each) => existsSync(path.join(each, 'initdb')))!
  const run = (program: string, ...args: string[]) =>
    execFileSync(path.join(programs, program), ['--pgdata', 'data', ...args], { ...owner, cwd: folder, stdio: 'pipe' })
  run('initdb', '--username', 'postgres', '--auth', 'trust', '--no-sync', '--no-locale')
  run('pg_ctl', 'start', '--log', 'log', '--options', `-h '' -k '${folder}' -p 5432`)
  const pool = new pg.Pool({ host: folder, port: 5432, user: 'postgres', database: 'postgres' })
  // The stop ends the connections that a failed test has left.
  pool.on('error', () => {}).on('connect', (client) => client.on('error', () => {}))
  closeAfterTest({
    async close() {
      run('pg_ctl', 'stop', '--mode', 'fast')
      rmSync(folder, { recursive: true })
    },
  })
  return { pool, env: { PGHOST: folder, PGPORT: '5432', PGUSER: 'postgres', PGDATABASE: 'postgres' } }
}
