/** The interface through which the simulator runs a node's program, whatever its release. */
import type { BucketError } from '../../node/bucket/store.ts'
import type { readCheckpoint } from '../../node/checkpointing/read-checkpoint.ts'
import type { parseNodeOptions } from '../../node/config/config.ts'
import type { NodeCore } from '../../node/core/core.ts'
import type { NodeCoreOptions } from '../../node/core/options.ts'
import type { MeshOptions, PeerSocket } from '../../node/peers/mesh-options.ts'
import type { DamagedLogError, IdentityError, StorageFailedError } from '../../node/storage/errors.ts'
import type { openStorage } from '../../node/storage/open-storage.ts'
import type { DamagedValueError } from '../../node/storage/store/store.ts'
import type { Message } from '../../raft/index.ts'

/** The parts that are the same in both programs. */
export interface ProgramParts {
  readonly BucketError: typeof BucketError
  readonly DamagedLogError: typeof DamagedLogError
  readonly DamagedValueError: typeof DamagedValueError
  readonly IdentityError: typeof IdentityError
  readonly StorageFailedError: typeof StorageFailedError
  readonly openStorage: typeof openStorage
  readonly parseNodeOptions: typeof parseNodeOptions
  readonly readCheckpoint: typeof readCheckpoint
}

/** The dependencies that the simulator passes to a node. */
export interface Surroundings extends Omit<NodeCoreOptions, 'mesh'> {
  /** Only the previous release reads `peers`. */
  readonly links: Omit<MeshOptions, 'self'> & { readonly peers: ReadonlyMap<string, string> }
  /** Gets each message between Raft members, with the function that sends it. */
  readonly onSend: (message: Message, send: () => void) => void
}

/** A node that is assembled and not started. */
export interface AssembledNode {
  readonly core: NodeCore
  takeClient(socket: PeerSocket): void
  takePeer(socket: PeerSocket): void
  /** The handlers of the protocol adapters, by the names of their listeners. */
  readonly adapters?: Readonly<Record<string, AssembledAdapter>>
}

export interface AssembledAdapter {
  take(socket: PeerSocket): void
  drain(): Promise<void>
}

export interface Program extends ProgramParts {
  /** The newest machine version that the program supports. */
  readonly machineVersion: number
  assemble(surroundings: Surroundings): AssembledNode
}

/** A program and its options, as an operator has installed them on a machine. */
export interface Installation {
  readonly program: Program
  /** The node option of the same name. */
  readonly machineVersionMax?: number
}

/** The newest machine version that a node with this installation allows in its cluster. */
export function allowedBy({ program, machineVersionMax = program.machineVersion }: Installation): number {
  return Math.min(program.machineVersion, machineVersionMax)
}

/** Each program has its own MeshError class, so `instanceof` does not work. A bundler may rename the class. */
export function isMeshError(error: unknown): boolean {
  return error instanceof Error && error.name === 'MeshError'
}
