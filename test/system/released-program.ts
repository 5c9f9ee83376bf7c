/**
 * Loads the program of release dd7a707 from its package (test/releases), and gives it the interface of the present
 * program, so that simulated nodes can run either.
 */
import { existsSync, renameSync } from 'node:fs'
import path from 'node:path'
import { pathToFileURL } from 'node:url'
import { crc32 } from 'node:zlib'
import type { NodeCore } from '../../node/core/core.ts'
import type { PeerSocket } from '../../node/peers/mesh-options.ts'
import type { Identity } from '../../node/storage/store/identity.ts'
import type { Message } from '../../raft/index.ts'
import { FIRST_MACHINE_VERSION } from '../../wire/machine-version.ts'
import { releasedPackage } from '../releases/released.ts'
import { observed } from './observed.ts'
import type { Program, ProgramParts, Surroundings } from './program.ts'

const RELEASE = 'dd7a707'
const exportsOfRelease = `
export { readCheckpoint } from './dist/node/checkpointing/read-checkpoint.js'
export { parseNodeOptions } from './dist/node/config.js'
export { NodeCore } from './dist/node/core.js'
export { selfOf } from './dist/node/peers/handshake.js'
export { Mesh } from './dist/node/peers/mesh.js'
export { DamagedLogError, IdentityError, StorageFailedError } from './dist/node/storage/errors.js'
export { openStorage } from './dist/node/storage/open-storage.js'
export { DamagedValueError } from './dist/node/storage/store.js'
`

/** The release's class for links between nodes. */
interface ReleasedMesh {
  sendRaft(message: Message): void
  accept(socket: PeerSocket): void
}

interface ReleasedExports extends ProgramParts {
  readonly NodeCore: new (
    options: Omit<Surroundings, 'links' | 'onSend'> & { makeMesh(handlers: object): ReleasedMesh },
  ) => NodeCore & { adopt(socket: PeerSocket): void }
  readonly Mesh: new (options: Surroundings['links'] & { self: object }, handlers: object) => ReleasedMesh
  readonly selfOf: (identity: Identity) => object
}

let loaded: Promise<Program> | undefined

export function releasedProgram(): Promise<Program> {
  loaded ??= load()
  return loaded
}

async function load(): Promise<Program> {
  const { Mesh, NodeCore, selfOf, ...parts } = await importRelease<ReleasedExports>(RELEASE, exportsOfRelease)
  return {
    ...parts,
    machineVersion: FIRST_MACHINE_VERSION,
    openStorage: (options) => {
      // The keys are the release's names for these options, and must not follow a rename.
      const releasedNames = { mintIncarnation: options.generateIncarnation }
      return parts.openStorage({ ...options, ...releasedNames })
    },
    assemble: ({ links, onSend, ...options }) => {
      let mesh: ReleasedMesh | undefined
      const makeMesh = (handlers: object): ReleasedMesh => {
        const made = new Mesh({ ...links, self: selfOf(options.storage.identity) }, handlers)
        mesh = made
        return observed(made, { sendRaft: (message: Message) => onSend(message, () => made.sendRaft(message)) })
      }
      const releasedNames = { mintClusterId: options.generateClusterId, mintNonce: options.generateNonce }
      const core = withReplica(new NodeCore({ ...options, ...releasedNames, makeMesh }))
      return { core, takeClient: (socket) => core.adopt(socket), takePeer: (socket) => mesh?.accept(socket) }
    },
  }
}

/**
 * Gives the core of a release the present names for what the simulators read. Releases up to 0.3.0 call the core's
 * replica `group`, and their machine has methods in place of views.
 */
export function withReplica<Core extends NodeCore>(core: Core): Core {
  if (core.replica !== undefined) return core
  const replica = (core as { group?: unknown }).group as { machine: Record<string, (...args: unknown[]) => unknown> }
  const { machine } = replica
  const method = (name: string) => (argument?: unknown) => machine[name]!(argument)
  Object.assign(machine, {
    queues: {
      stats: method('queueStats'),
      names: method('queueNames'),
      deadLetters: method('deadLetters'),
      kindOf: method('kindOf'),
    },
    sessions: { get: method('session'), attachedTo: method('sessionsOf') },
  })
  return Object.assign(core, { replica })
}

/** Imports a module with this source text, whose paths are relative to the release's package. */
export async function importRelease<Exports>(release: string, contents: string): Promise<Exports> {
  const directory = releasedPackage(release)
  const file = path.join(directory, `simulated-${crc32(contents)}.js`)
  if (!existsSync(file)) await bundle(directory, contents, file)
  return (await import(pathToFileURL(file).href)) as Exports
}

/** Bundles the release's files into one, which loads much faster. */
async function bundle(directory: string, contents: string, file: string): Promise<void> {
  const { build } = await import('esbuild')
  const scratch = `${file}.${process.pid}.js`
  await build({
    stdin: { contents, resolveDir: directory },
    outfile: scratch,
    bundle: true,
    platform: 'node',
    format: 'esm',
    packages: 'external',
    logLevel: 'silent',
  })
  // Several processes may do this at the same time, so each puts a complete file in place.
  renameSync(scratch, file)
}
