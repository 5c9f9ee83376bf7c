/** The curves. Each varies one parameter of the load, and keeps the others fixed. */
import type { ClosedLoopParams } from '../roles/closed-loop.ts'

/** The load of one point. */
export interface Load extends Omit<ClosedLoopParams, 'name' | 'seconds' | 'server'> {
  readonly nodes: number
  /** Binding `i` connects topic `i % topics` to queue `i % queues`. */
  readonly bindings: number
  /** Messages that wait in the queue before the others are published. */
  readonly backlog: number
}

export interface Curve {
  readonly title: string
  /** The unit of the horizontal axis. */
  readonly unit: string
  readonly points: readonly number[]
  /** True if the points are sizes in bytes. */
  readonly areBytes?: boolean
  readonly load: (x: number) => Partial<Load>
}

/** The values of the parameters that a curve does not vary. */
export const defaultLoad: Load = {
  nodes: 3,
  connections: 1,
  topics: 1,
  bindings: 1,
  queues: 1,
  copies: 1,
  size: 128,
  inFlight: 1_000,
  backlog: 0,
}

const BINDINGS_PER_QUEUE = 1_000
/** Large messages would fill the buffers of the client. */
const IN_FLIGHT_BYTES_MAX = 16 * 1024 * 1024

export const curves = {
  queues: {
    title: 'Queues, each with its own topic',
    unit: 'queues',
    points: [1, 10, 100, 1_000, 3_000, 10_000],
    load: (x) => ({ queues: x, bindings: x, topics: x }),
  },
  connections: {
    title: 'Connections that publish, 2,000 messages in flight',
    unit: 'connections',
    points: [1, 10, 50, 200, 700, 2_000],
    load: (x) => ({ connections: x, inFlight: 2_000 }),
  },
  bindings: {
    title: 'Bindings, each to its own topic',
    unit: 'bindings',
    points: [10, 100, 1_000, 5_000, 20_000, 100_000],
    load: (x) => ({ bindings: x, topics: x, queues: Math.max(10, Math.ceil(x / BINDINGS_PER_QUEUE)) }),
  },
  size: {
    title: 'Size, at most 16 MiB in flight',
    unit: 'size of the body',
    areBytes: true,
    points: [16, 128, 1_024, 8_192, 65_536, 1_048_576],
    load: (x) => ({ size: x, inFlight: Math.min(defaultLoad.inFlight, IN_FLIGHT_BYTES_MAX / x) }),
  },
  fanout: {
    title: 'Fan-out: queues of one topic, 100 messages in flight',
    unit: 'queues that get each message',
    points: [1, 3, 10, 30, 100, 300, 1_000],
    load: (x) => ({ queues: x, bindings: x, copies: x, inFlight: 100 }),
  },
  backlog: {
    title: 'Backlog: messages that wait in the queue',
    unit: 'messages',
    points: [0, 1_000, 10_000, 100_000, 1_000_000, 10_000_000],
    load: (x) => ({ backlog: x }),
  },
  nodes: {
    title: 'Nodes, all on this machine',
    unit: 'nodes',
    points: [1, 3, 5],
    load: (x) => ({ nodes: x }),
  },
} as const satisfies Readonly<Record<string, Curve>>

export type CurveName = keyof typeof curves
export const curveNames = Object.keys(curves) as CurveName[]

export function loadAt(curve: Curve, x: number): Load {
  return { ...defaultLoad, ...curve.load(x) }
}
