/** The worker's side of pool.ts. Each message from the parent assigns some seeds, and each reply is one result. */
import process from 'node:process'

/** Seeds to run, in this order. */
export type Assignment = readonly number[]

export type Answer<R> = { readonly result: R } | { readonly done: true }

/** Runs the seeds that the parent assigns, until the process is killed. */
export function serve<R>(runSeed: (seed: number) => Promise<R>): void {
  const send = (answer: Answer<R>): void => {
    process.send?.(answer)
  }
  const work = async (seeds: Assignment): Promise<void> => {
    for (const seed of seeds) send({ result: await runSeed(seed) })
    send({ done: true })
  }
  process.on('message', (assignment: Assignment) => {
    void work(assignment)
  })
}
