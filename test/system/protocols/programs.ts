/**
 * The programs of these runs: the present one with its adapters, and the previous release. Nodes of that release
 * serve only the SDK, but they apply the entries that the adapters of other nodes write, and must reach the same state.
 */
import { adapterContextOf } from '../../../node/adapter-context.ts'
import { createHandler as kafka } from '../../../node/adapters/kafka/adapter.ts'
import { createHandler as redis } from '../../../node/adapters/redis/adapter.ts'
import { adapterServicesOf } from '../../../node/adapters/shared/host.ts'
import { createHandler as sqs } from '../../../node/adapters/sqs/adapter.ts'
import { setSocketIdentity } from '../../../node/auth/identity.ts'
import type { BucketError, ObjectStore } from '../../../node/bucket/store.ts'
import type { SimulatedBucket } from '../../bucket/simulated.ts'
import type { AssembledAdapter, Program } from '../program.ts'
import { type Installations, installationsOf, presentProgram, releasedProgram } from '../programs.ts'
import { certificateOf } from '../socket.ts'
import { byteSocket } from './byte-socket.ts'

export const withAdapters: Program = {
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
function withBucket(program: Program, store: SimulatedBucket): Program {
  // A program recognizes only the errors of its own class.
  const translate = (error: BucketError) => Promise.reject(new program.BucketError(error.message, error.isDamage))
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

export async function installationsWithAdapters(store: SimulatedBucket): Promise<Installations> {
  return installationsOf(withBucket(withAdapters, store), withBucket(await releasedProgram(), store))
}
