/**
 * What a test file needs decides which command runs it (ADR 18). The file's folder says what it needs, unless the file
 * begins with a comment such as `// @needs processes`.
 */
import { globSync, readFileSync } from 'node:fs'
import path from 'node:path'

/** The folders of test/ by what their files need. A subfolder overrides its folder. */
export const foldersByNeed = {
  /** No port and no child process, which test/support/no-ports.ts enforces. `npm test` runs these. */
  nothing: words(`
    auth checkpointing client config core disk gateway journal listeners logging machine members memory net peers
    raft redis-keyspace replica requests storage streams testing wire`),
  /** The rules for the repository's own files. `npm run lint` runs these. */
  sources: ['tidy'],
  /** Random or long runs of a simulated cluster or of the whole state machine, with crashes or restarts. */
  simulation: ['sim', 'system'],
  /** A state that reaches a real limit, and so has no smaller size. */
  'large-state': [],
  /** Ports and child processes of Node. */
  processes: words(`
    adapters admin bench bucket cli deploy embedding integration jepsen links monitoring proof releases runtimes scripts`),
  celery: ['frameworks'],
  // Only the full check runs the following.
  'full-heap': ['memory/fill'],
  browser: ['dashboard'],
  programs: ['programs', 'jepsen/cluster/namespaces'],
  'job-frameworks': [],
  'identity-providers': ['identity'],
  postgres: ['outbox'],
  rabbitmq: ['differential'],
  kafka: ['differential/kafka'],
  redis: ['differential/redis'],
  moto: ['differential/sqs'],
} satisfies Record<string, string[]>

export type Need = keyof typeof foldersByNeed
export type Project = 'in-memory' | 'shared' | 'isolated' | 'mocking'

/**
 * Their files each get a process of their own, as does one that begins with `// @isolated`. They observe or replace
 * process-wide state, or leave a heap that would slow down the garbage collection for later files.
 */
export const isolatedFolders = words(`
  bench deploy differential jepsen/application jepsen/cluster jepsen/files jepsen/workers jepsen/workloads memory/fill
  runtimes sim system`)

/** MESHMQ_RUNS changes what `MirroredWorld` checks, and how `runCli` runs a command. */
const SEARCHES = /support\/property\.ts'|MESHMQ_RUNS|MirroredWorld|\brunCli\(/

export interface TestFile {
  /** The path from the root of the repository. */
  readonly file: string
  readonly need: Need
  readonly project: Project
  /** Whether the file draws random cases, or has more cases when MESHMQ_RUNS is `all`. */
  readonly searches: boolean
}

export const testFiles: readonly TestFile[] = globSync('**/*.test.ts', { cwd: import.meta.dirname })
  .sort()
  .map((name) =>
    describeFile(`test/${name.replaceAll(path.sep, '/')}`, readFileSync(path.join(import.meta.dirname, name), 'utf8')),
  )

export function describeFile(file: string, text: string): TestFile {
  const isIn = (folder: string) => file.startsWith(`test/${folder}/`)
  const [byFolder] = Object.entries(foldersByNeed)
    .flatMap(([need, folders]) => folders.filter(isIn).map((folder) => ({ need, depth: folder.length })))
    .sort((a, b) => b.depth - a.depth)
  const need = /^\/\/ @needs (.*)$/m.exec(text)?.[1] ?? byFolder?.need
  if (need === undefined || !Object.hasOwn(foldersByNeed, need)) {
    const needs = Object.keys(foldersByNeed).join(', ')
    throw new Error(
      `No command runs ${file}. List its folder in test/tiers.ts, or begin it with "// @needs" and one of: ${needs}`,
    )
  }
  let project: Project = need === 'nothing' ? 'in-memory' : 'shared'
  if (/^\/\/ @isolated$/m.test(text) || isolatedFolders.some(isIn)) project = 'isolated'
  if (/^vi\.mock\(/m.test(text)) project = 'mocking'
  return { file, need: need as Need, project, searches: SEARCHES.test(text) }
}

function words(text: string): string[] {
  return text.trim().split(/\s+/)
}
