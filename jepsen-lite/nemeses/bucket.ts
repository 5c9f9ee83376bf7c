/** Makes the object store fail. Appends must continue, and no message may count as lost, whatever the store answers. */
import { type Nemesis, STORE_FAULTS } from '../nemesis.ts'

const HOLD_MS_MIN = 2_000
const HOLD_MS_MAX = 6_000

export const bucket: Nemesis = {
  name: 'bucket',
  about: 'the object store is down or slow, answers 403, 404 or 503, or truncates bodies (workload offload)',
  launch: { objectStore: true },
  draw(random) {
    const fault = random.pick(STORE_FAULTS)
    let before = 0
    return {
      name: `bucket ${fault}`,
      holdMs: random.between(HOLD_MS_MIN, HOLD_MS_MAX),
      async begin({ objectStore }) {
        before = objectStore!.faultyRequests
        objectStore!.fault = fault
        return { what: `the object store fails: ${fault}`, done: {} }
      },
      async end({ objectStore }) {
        objectStore!.fault = undefined
        const faultyRequests = objectStore!.faultyRequests - before
        return { what: `the object store works again, after ${faultyRequests} requests`, done: { faultyRequests } }
      },
    }
  },
  checkEffect: ({ faultyRequests = 0 }) => (faultyRequests > 0 ? undefined : 'no request met a fault of the store'),
}
