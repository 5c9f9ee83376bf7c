/**
 * The programs that a simulated node can run: the present sources, and release 0.1.0 (released-program.ts). Both get
 * the same simulated clock, disk and network.
 */
import { readCheckpoint } from '../../node/checkpointing/read-checkpoint.ts'
import { parseNodeOptions } from '../../node/config/config.ts'
import { NodeCore } from '../../node/core/core.ts'
import { selfOf } from '../../node/peers/handshake.ts'
import { Mesh } from '../../node/peers/mesh.ts'
import { DamagedLogError, IdentityError, StorageFailedError } from '../../node/storage/errors.ts'
import { openStorage } from '../../node/storage/open-storage.ts'
import { DamagedValueError } from '../../node/storage/store/store.ts'
import type { Message } from '../../raft/index.ts'
import { FIRST_MACHINE_VERSION, MACHINE_VERSION } from '../../wire/machine-version.ts'
import { observed } from './observed.ts'
import type { Installation, Program } from './program.ts'
import { releasedProgram, withReplica } from './released-program.ts'
import { certificateOf } from './socket.ts'
import type { Release } from './swarm.ts'

export const presentProgram: Program = {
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

export interface CoreParts {
  readonly Mesh: typeof Mesh
  readonly NodeCore: typeof NodeCore
  readonly selfOf: typeof selfOf
}

/** For the present program, and for a release whose parts have the same interfaces. */
export function assemblerOf({ Mesh, NodeCore, selfOf }: CoreParts): Program['assemble'] {
  return ({ links, onSend, ...options }) => {
    const versions = () => core.machineUpgrade.versions
    const mesh = new Mesh({ ...links, self: selfOf(options.storage.identity, undefined, versions) })
    const send = (message: Message) => onSend(message, () => mesh.send(message))
    const core: NodeCore = withReplica(new NodeCore({ ...options, mesh: observed(mesh, { send }) }))
    return {
      core,
      takeClient: (socket) => core.gateway.adopt(socket, { identity: certificateOf(socket) }),
      takePeer: (socket) => mesh.accept(socket),
    }
  }
}

export type Installations = Readonly<Record<Release, Installation>>

/** The first call in a process loads the released program. */
export async function installations(): Promise<Installations> {
  return {
    present: { program: presentProgram },
    heldBack: { program: presentProgram, machineVersionMax: FIRST_MACHINE_VERSION },
    released: { program: await releasedProgram() },
  }
}
