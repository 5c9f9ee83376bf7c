/** The mutations of watches, which the customers must detect. */
import { type Mutation, mutate } from '../../simulation/mutation.ts'

export const customerMutations: readonly Mutation[] = [
  mutate('end the watch of a job when its connection breaks', 'a watch outlasts all faults', [
    'client/queue/watch.ts',
    '        if (!(error instanceof MeshError && error.retryable)) throw error\n',
    "        if (!(error instanceof MeshError && error.code === 'Timeout')) throw error\n",
  ]),
  mutate("take a job's second progress for its first", 'a watcher sees each change', [
    'node/gateway/queries/jobs/waits.ts',
    ' || revisionOf(running) !== seen.revision) end(running)\n',
    ' || (!seen.revision && revisionOf(running) > 0)) end(running)\n',
  ]),
  mutate('call onCurrent before the present values are handled', 'onCurrent is called after the present values', [
    'client/stream/reader.ts',
    '    this.#messages = messages\n',
    '    this.#afterPage?.()\n    this.#afterPage = undefined\n    this.#messages = messages\n',
  ]),
]
