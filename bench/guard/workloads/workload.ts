/** The interface of the guard's workloads: fixed work for a number of messages, the same in every run. */

export interface Workload {
  /** The number of messages that count. As many are handled before them, so that V8 has compiled the code. */
  readonly messages: number
  /** Further rounds of warm-up, for code that runs only once for many messages. V8's compiler allocates memory too. */
  readonly extraWarmUps?: number
  /** The name of the same workload at a smaller size. This one may cost little more. */
  readonly smaller?: string
  start(): Work | Promise<Work>
}

/** Returns a workload at two sizes, by names in which the size replaces `#`. */
export function atTwoSizes(
  name: string,
  [small, large]: readonly [number, number],
  make: (size: number) => Workload,
): Record<string, Workload> {
  const nameOf = (size: number) => name.replace('#', size.toLocaleString('en-US'))
  return { [nameOf(small)]: make(small), [nameOf(large)]: { ...make(large), smaller: nameOf(small) } }
}

export interface Work {
  /** Prepares the input for `messages` messages. The returned function handles them, and only its work counts. */
  prepare(messages: number): () => void | Promise<void>
  /** The counters since the start, by unit. Memory is counted elsewhere. */
  counts?(): Counts
}

/** Unit → number. */
export type Counts = Readonly<Record<string, number>>
