/**
 * The package as users get it: packed from a copy of the sources, which also builds it, and installed by npm into an
 * empty project. This is done once for each state of the sources. The checkout's own dist/ is not changed; a copy of it
 * saves the build if it was made from the same sources.
 */
import { execFile } from 'node:child_process'
import { createHash } from 'node:crypto'
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  realpathSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { promisify } from 'node:util'
import { eventually } from '../support/eventually.ts'

const run = promisify(execFile)
const root = path.resolve(import.meta.dirname, '../..')
/** All files that determine the contents of the package. */
const inputs = [
  'raft',
  'wire',
  'client',
  'node',
  'jepsen-lite',
  'dashboard',
  'deploy',
  'monitoring',
  'scripts',
  'package.json',
  'package-lock.json',
  'tsconfig.json',
  'tsconfig.build.json',
  '.npmrc',
  'docs',
  'examples',
  'bench/README.md',
  'bench/METHOD.md',
  'bench/WORKLOADS.md',
  'bench/report/ratios.svg',
  'README.md',
  'CONTRIBUTING.md',
  'SECURITY.md',
  'CHANGELOG.md',
  'LICENSE',
]
const TARBALL = 'meshmq.tgz'

/** How many milliseconds another process may take to make the same project. */
const PACKING_MS_MAX = 180_000

let project: string | undefined

/**
 * Makes the project, once for each state of the sources. MESHMQ_PROOF_PROJECT can name another project to use, with any
 * meshmq installed.
 */
export async function packMeshmq(): Promise<void> {
  project = await projectAt(process.env.MESHMQ_PROOF_PROJECT)
}

/** The tarball of the present sources. */
export async function packedTarball(): Promise<string> {
  return path.join(await projectAt(), TARBALL)
}

async function projectAt(folder = path.join(os.tmpdir(), `meshmq-packed-${hashOfInputs()}`)): Promise<string> {
  if (!existsSync(folder)) await withLock(folder, () => install(folder))
  return folder
}

/**
 * The folder of a project with meshmq installed. All nodes of a test run this one, even if the sources change
 * meanwhile.
 */
export function packedProject(): string {
  if (project === undefined) throw new Error('packMeshmq has not run')
  return project
}

/** The program behind the project's `meshmq` command. */
export function packedBin(): string {
  return realpathSync(path.join(packedProject(), 'node_modules/.bin/meshmq'))
}

function hashOfInputs(): string {
  const hash = createHash('sha256')
  for (const input of inputs) {
    const from = path.join(root, input)
    const isFile = statSync(from).isFile()
    const files = isFile ? [''] : readdirSync(from, { recursive: true, encoding: 'utf8' }).sort()
    for (const file of files) {
      const source = path.join(from, file)
      if (statSync(source).isFile()) hash.update(`${input}/${file}\0`).update(readFileSync(source))
    }
  }
  return hash.digest('hex').slice(0, 16)
}

/** Test files run in separate processes. The first one makes the project, and the others wait for it. */
async function withLock(made: string, make: () => Promise<void>): Promise<void> {
  const lock = `${made}.lock`
  rmIfStale(lock)
  try {
    mkdirSync(lock)
  } catch {
    const what = `another process makes ${made}`
    return void (await eventually(() => existsSync(made), { withinMs: PACKING_MS_MAX, what }))
  }
  try {
    await make()
  } finally {
    rmSync(lock, { recursive: true, force: true })
  }
}

/** Removes an old lock. If a process was killed while it held the lock, the lock stays. */
function rmIfStale(lock: string): void {
  const since = statSync(lock, { throwIfNoEntry: false })?.mtimeMs
  if (since !== undefined && Date.now() - since > PACKING_MS_MAX) rmSync(lock, { recursive: true, force: true })
}

/** Makes the project under another name and renames it at the end, so that other processes only find a complete one. */
async function install(made: string): Promise<void> {
  const scratch = mkdtempSync(path.join(os.tmpdir(), 'meshmq-packing-'))
  try {
    const source = path.join(scratch, 'source')
    for (const input of inputs) cpSync(path.join(root, input), path.join(source, input), { recursive: true })
    const dist = path.join(root, 'dist')
    if (existsSync(dist)) cpSync(dist, path.join(source, 'dist'), { recursive: true })
    // A checkout may have the secrets of compose.yaml. The packaging check fails if they are packed.
    writeFileSync(path.join(source, 'deploy/.env'), 'MESHMQ_SECRET=secret\n')
    symlinkSync(path.join(root, 'node_modules'), path.join(source, 'node_modules'))
    await npm(source, 'pack', '--pack-destination', scratch)
    const tarball = readdirSync(scratch).find((file) => file.endsWith('.tgz'))!
    const target = path.join(scratch, 'project')
    mkdirSync(target)
    writeFileSync(path.join(target, 'package.json'), '{ "name": "proof", "private": true, "type": "module" }\n')
    renameSync(path.join(scratch, tarball), path.join(target, TARBALL))
    await npm(target, 'install', '--no-audit', '--no-fund', '--prefer-offline', `./${TARBALL}`)
    renameSync(target, made)
  } finally {
    rmSync(scratch, { recursive: true, force: true })
  }
}

async function npm(cwd: string, ...args: string[]): Promise<void> {
  // Rejects with the output if npm fails.
  await run('npm', args, { cwd, timeout: PACKING_MS_MAX })
}
