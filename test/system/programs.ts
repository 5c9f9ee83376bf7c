/**
 * The programs that a simulated node can run: the present sources, and the previous release. Both get the same
 * simulated clock, disk and network.
 */
import { BucketError } from '../../node/bucket/store.ts'
import { readCheckpoint } from '../../node/checkpointing/read-checkpoint.ts'
import { parseNodeOptions } from '../../node/config/config.ts'
import { NodeCore } from '../../node/core/core.ts'
import { selfOf } from '../../node/peers/handshake.ts'
import { Mesh } from '../../node/peers/mesh.ts'
import { DamagedLogError, IdentityError, StorageFailedError } from '../../node/storage/errors.ts'
import { openStorage } from '../../node/storage/open-storage.ts'
import { DamagedValueError } from '../../node/storage/store/store.ts'
import type { Message } from '../../raft/index.ts'
import { MACHINE_VERSION, MACHINE_VERSION_MIN } from '../../wire/machine-version.ts'
import { NEWEST_RELEASE } from '../releases/releases.ts'
import { observed } from './observed.ts'
import type { Installation, Program, ProgramParts } from './program.ts'
import { importRelease } from './released-program.ts'
import { certificateOf } from './socket.ts'
import type { Release } from './swarm.ts'

export const presentProgram: Program = {
  BucketError,
  DamagedLogError,
  DamagedValueError,
  IdentityError,
  StorageFailedError,
  openStorage,
  parseNodeOptions,
  readCheckpoint,
  machineVersion: MACHINE_VERSION,
  assemble: assemblerOf({ Mesh, NodeCore, selfOf }),
}

interface CoreParts {
  readonly Mesh: typeof Mesh
  readonly NodeCore: typeof NodeCore
  readonly selfOf: typeof selfOf
}

function assemblerOf({ Mesh, NodeCore, selfOf }: CoreParts): Program['assemble'] {
  return ({ links, onSend, ...options }) => {
    const versions = () => core.machineUpgrade.versions
    const mesh = new Mesh({
      ...links,
      self: selfOf(options.storage.identity, undefined, versions, options.config.advertise),
    })
    const send = (message: Message) => onSend(message, () => mesh.send(message))
    const core: NodeCore = new NodeCore({ ...options, mesh: observed(mesh, { send }) })
    return {
      core,
      takeClient: (socket) => core.gateway.adopt(socket, { identity: certificateOf(socket) }),
      takePeer: (socket) => mesh.accept(socket),
    }
  }
}

/** The paths are those of the previous release, and must not follow a move in the present sources. */
const exportsOfRelease = `
export { BucketError } from './dist/node/bucket/store.js'
export { readCheckpoint } from './dist/node/checkpointing/read-checkpoint.js'
export { parseNodeOptions } from './dist/node/config/config.js'
export { NodeCore } from './dist/node/core/core.js'
export { selfOf } from './dist/node/peers/handshake.js'
export { Mesh } from './dist/node/peers/mesh.js'
export { DamagedLogError, IdentityError, StorageFailedError } from './dist/node/storage/errors.js'
export { openStorage } from './dist/node/storage/open-storage.js'
export { DamagedValueError } from './dist/node/storage/store/store.js'
`

/** The first call in a process loads the previous release. */
export async function releasedProgram(): Promise<Program> {
  const parts = await importRelease<ProgramParts & CoreParts>(exportsOfRelease)
  return { ...parts, machineVersion: NEWEST_RELEASE.machineVersion, assemble: assemblerOf(parts) }
}

export type Installations = Readonly<Record<Release, Installation>>

export function installationsOf(present: Program, released: Program): Installations {
  return {
    present: { program: present },
    heldBack: { program: present, machineVersionMax: MACHINE_VERSION_MIN },
    released: { program: released },
  }
}

export async function installations(): Promise<Installations> {
  return installationsOf(presentProgram, await releasedProgram())
}
