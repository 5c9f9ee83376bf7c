/**
 * The programs of these runs: the present one with its adapters, and a release. Nodes of that release serve only the
 * SDK, but they apply the entries that the adapters of other nodes write, and must reach the same state.
 */
import { adapterContextOf } from '../../../node/adapter-context.ts'
import { createHandler as kafka } from '../../../node/adapters/kafka/adapter.ts'
import { createHandler as redis } from '../../../node/adapters/redis/adapter.ts'
import { adapterServicesOf } from '../../../node/adapters/shared/host.ts'
import { createHandler as sqs } from '../../../node/adapters/sqs/adapter.ts'
import { setSocketIdentity } from '../../../node/auth/identity.ts'
import { BucketError, type ObjectStore } from '../../../node/bucket/store.ts'
import type { SimulatedBucket } from '../../bucket/simulated.ts'
import type { Release } from '../../releases/releases.ts'
import type { AssembledAdapter, Program, ProgramParts } from '../program.ts'
import { assemblerOf, type CoreParts, type Installations, presentProgram } from '../programs.ts'
import { importRelease } from '../released-program.ts'
import { certificateOf } from '../socket.ts'
import { byteSocket } from './byte-socket.ts'

interface ReleasedExports extends ProgramParts, CoreParts {
  readonly BucketError?: typeof BucketError
}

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
    const services = adapterServicesOf({ ...context, config, certificates: undefined, whyFull: () => undefined })
    const handlers = {
      kafka: kafka({ ...services, options: { advertise: `${config.id}:9092` } }),
      redis: redis({ ...services, options: {} }),
      sqs: sqs({ ...services, options: {} }),
    }
    const adapters: Record<string, AssembledAdapter> = {}
    for (const [name, handler] of Object.entries(handlers)) {
      handler.start?.(config.listen)
      adapters[name] = {
        take(socket) {
          const [bytes, certificate] = [byteSocket(socket), certificateOf(socket)]
          if (certificate !== undefined) setSocketIdentity(bytes, certificate)
          handler.serve(bytes)
        },
        drain: () => handler.drain(config.drainMs),
      }
    }
    return { ...node, adapters }
  },
}

/** Gives the program's nodes this store. They evict each segment that they have offloaded. */
function withBucket(program: Program, store: SimulatedBucket, OwnError = BucketError): Program {
  // A program recognizes only the errors of its own class.
  const translate = (error: BucketError) => Promise.reject(new OwnError(error.message, error.isDamage))
  return {
    ...program,
    assemble({ config, clock, ...surroundings }) {
      const opened = store.open(config.id, clock)
      const translating: ObjectStore = {
        ...opened,
        get: (...args) => opened.get(...args).catch(translate),
        copy: (...args) => opened.copy(...args).catch(translate),
      }
      const evicting = { ...config, bucket: { localBytes: 0 } }
      return program.assemble({ ...surroundings, config: evicting, clock, openObjectStore: () => translating })
    },
  }
}

/** With a `store`, the release must be 0.4.0 or later. */
export async function installationsWithAdapters(
  { release, machineVersion }: Release,
  store: SimulatedBucket | undefined,
): Promise<Installations> {
  const { BucketError: ReleasedError, ...parts } = await importRelease<ReleasedExports>(
    release,
    store ? `${exportsOfRelease}export { BucketError } from './dist/node/bucket/store.js'` : exportsOfRelease,
  )
  const released = { ...parts, machineVersion, assemble: assemblerOf(parts) }
  const program = store ? withBucket(withAdapters, store) : withAdapters
  return {
    present: { program },
    heldBack: { program, machineVersionMax: machineVersion },
    released: { program: store ? withBucket(released, store, ReleasedError) : released },
  }
}
