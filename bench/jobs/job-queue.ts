/** What the workload `jobs` needs of meshmq and of BullMQ. */

/** The number of handlers that a worker runs at once. */
export const CONCURRENCY = 100

export interface JobBody {
  readonly number: number
  readonly text: string
  readonly isParent?: true
}

/** A new queue with a running worker. A job's result is its number, and that of a parent the sum of its children's. */
export interface JobQueue {
  /** Adds the jobs in one call. */
  add(bodies: readonly JobBody[]): Promise<unknown>
  /** Adds the jobs in one call, and resolves with their results. */
  run(bodies: readonly JobBody[]): Promise<number[]>
  addTree(parent: JobBody, children: readonly JobBody[]): Promise<unknown>
  /** Resolves when the server has stored the completion of each job whose handler has run. */
  drain(): Promise<unknown>
  /** Deletes the queue, and closes the connections. */
  close(): Promise<void>
}

export interface JobQueueOptions {
  readonly address: string
  readonly name: string
  readonly keepsResults: boolean
  /** Called by each handler with its result. */
  readonly onHandled: (result: number) => void
}

export function sum(numbers: readonly number[]): number {
  return numbers.reduce((all, each) => all + each, 0)
}
