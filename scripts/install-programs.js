/**
 * Installs the programs that `npm run test:programs` and `npm run test:dashboard` need and npm does not have: Debian's
 * packages, by apt-get. Installed programs are skipped. Only CI runs this script automatically.
 */
import { spawnSync } from 'node:child_process'
import { accessSync, constants } from 'node:fs'
import path from 'node:path'
import process from 'node:process'

/** Program → Debian package. */
const programs = {
  'amqp-publish': 'amqp-tools',
  chromium: 'chromium',
  fish: 'fish',
  promtool: 'prometheus',
  'systemd-analyze': 'systemd',
  unshare: 'util-linux',
  zsh: 'zsh',
}
/** Module of Debian's Python → Debian package. */
const modules = { celery: 'python3-celery', pika: 'python3-pika' }
const needs = [
  ...Object.entries(programs).map(([name, debian]) => ({ name, debian, isInstalled: () => hasProgram(name) })),
  ...Object.entries(modules).map(([name, debian]) => ({ name, debian, isInstalled: () => hasModule(name) })),
]

const packages = needs.flatMap(({ debian, isInstalled }) => (isInstalled() ? [] : [debian]))
if (packages.length > 0) {
  aptGet('update')
  aptGet('install', '--yes', '--no-install-recommends', ...packages)
}
const missing = needs.filter(({ isInstalled }) => !isInstalled())
if (missing.length > 0) fail(`apt-get has installed no ${missing.map(({ name }) => name).join(', ')}`)

function hasProgram(name) {
  return (process.env.PATH ?? '').split(path.delimiter).some((folder) => {
    try {
      accessSync(path.join(folder, name), constants.X_OK)
      return true
    } catch {
      return false
    }
  })
}

function hasModule(name) {
  return spawnSync('/usr/bin/python3', ['-c', `import ${name}`], { stdio: 'ignore' }).status === 0
}

function aptGet(...args) {
  // With this run level, a package that has a service does not start it.
  const environment = ['DEBIAN_FRONTEND=noninteractive', 'RUNLEVEL=1']
  const command = ['env', ...environment, 'apt-get', '-qq', ...args]
  const [program, ...rest] = process.getuid?.() === 0 ? command : ['sudo', '--non-interactive', ...command]
  const { status, error } = spawnSync(program, rest, { stdio: ['ignore', 'ignore', 'inherit'] })
  if (status !== 0) fail(`apt-get ${args[0]} failed: ${error?.message ?? `exit code ${status}`}`)
}

function fail(reason) {
  console.error(`${reason}. Install ${needs.map(({ debian }) => debian).join(', ')} by hand.`)
  process.exit(1)
}
