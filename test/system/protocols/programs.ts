/**
 * The programs of these runs: the present one with its adapters, and release 0.3.0. Nodes of that release serve only the
 * SDK, but they apply the entries that the adapters of other nodes write, and must reach the same state.
 */
import { adapterContextOf } from '../../../node/adapter-context.ts'
import { createHandler as kafka } from '../../../node/adapters/kafka/adapter.ts'
import { createHandler as redis } from '../../../node/adapters/redis/adapter.ts'
import { adapterServicesOf } from '../../../node/adapters/shared/host.ts'
import { createHandler as sqs } from '../../../node/adapters/sqs/adapter.ts'
import type { AssembledAdapter, Program, ProgramParts } from '../program.ts'
import { assemblerOf, type CoreParts, type Installations, presentProgram } from '../programs.ts'
import { importRelease } from '../released-program.ts'
import { byteSocket } from './byte-socket.ts'

const RELEASE = '56ef0fa7'
export const RELEASED_MACHINE_VERSION = 5
const exportsOfRelease = `
export { readCheckpoint } from './dist/node/checkpointing/read-checkpoint.js'
export { parseNodeOptions } from './dist/node/config/config.js'
export { NodeCore } from './dist/node/core/core.js'
export { selfOf } from './dist/node/peers/handshake.js'
export { Mesh } from './dist/node/peers/mesh.js'
export { DamagedLogError, IdentityError, StorageFailedError } from './dist/node/storage/errors.js'
export { openStorage } from './dist/node/storage/open-storage.js'
export { DamagedValueError } from './dist/node/storage/store/store.js'
`

const withAdapters: Program = {
  ...presentProgram,
  assemble(surroundings) {
    const node = presentProgram.assemble(surroundings)
    const { config } = surroundings
    const context = adapterContextOf(node.core, () => config.id)
    const services = adapterServicesOf({ ...context, config, certificates: undefined, hasCapacity: () => true })
    const handlers = {
      kafka: kafka({ ...services, options: { advertise: `${config.id}:9092` } }),
      redis: redis({ ...services, options: {} }),
      sqs: sqs({ ...services, options: {} }),
    }
    const adapters: Record<string, AssembledAdapter> = {}
    for (const [name, handler] of Object.entries(handlers)) {
      handler.start?.(config.listen)
      adapters[name] = {
        take: (socket) => handler.serve(byteSocket(socket)),
        drain: () => handler.drain(config.drainMs),
      }
    }
    return { ...node, adapters }
  },
}

export async function installationsWithAdapters(): Promise<Installations> {
  const parts = await importRelease<ProgramParts & CoreParts>(RELEASE, exportsOfRelease)
  return {
    present: { program: withAdapters },
    heldBack: { program: withAdapters, machineVersionMax: RELEASED_MACHINE_VERSION },
    released: { program: { ...parts, machineVersion: RELEASED_MACHINE_VERSION, assemble: assemblerOf(parts) } },
  }
}
