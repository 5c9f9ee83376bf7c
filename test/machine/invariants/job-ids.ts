/** Compares the dedup ids that jobs hold with the queues, and recounts their totals. */

import { rangeOfHandle } from '../../../node/machine/delivery/waiting.ts'
import { searchOfEntry } from '../../../node/machine/queries/search/entries.ts'
import type { IdHolder } from '../../../node/machine/state/dedup/job-ids.ts'
import type { Queue, State } from '../../../node/machine/state/state.ts'

export function* jobIdViolations({ queues, dedup }: State): Iterable<string> {
  const total = { ids: 0, characters: 0 }
  for (const queue of queues.values()) {
    const { jobIds, name: queueName } = queue
    if (jobIds === undefined) continue
    const jobs = [...jobIds]
    if (jobs.length + jobIds.inProcessing.size === 0 || jobs.length !== jobIds.size)
      yield `the number of ids in '${queueName}'`
    for (const [name, list] of jobIds.inProcessing)
      if (list.get(name)?.origin !== jobIds || jobIds.get(name) !== list.get(name)) yield `the reference to '${name}'`
    for (const job of jobs) {
      const { name, handle, retry, isSuperseded } = job
      total.ids += isSuperseded ? 0 : 1
      total.characters += isSuperseded ? 0 : name.length
      const isNamed = isSuperseded ? jobIds.superseded(name).includes(job) : jobIds.get(name) === job
      if (!isNamed || jobIds.at(job) !== job) yield `the indexes of '${name}'`
      const isFound = job.origin === undefined ? name.startsWith(`#${queue.id} `) : job.origin.get(name) === job
      if (!isFound) yield `the origin of '${name}'`
      const states = statesOf(queue, job).join()
      if (states !== job.state) yield `the job with '${name}' is '${states}', not '${job.state}'`
      const found = handle && queue.backlog.find(rangeOfHandle(handle), handle)
      if (handle !== undefined && found?.range.attempts !== 0) yield `the handle of '${name}'`
      if (retry !== undefined && !queue.backlog.find(rangeOfHandle(retry), retry)?.range.metadata?.failures)
        yield `the retry of '${name}'`
    }
  }
  const { held } = dedup.accounts
  if (held.ids !== total.ids || held.characters !== total.characters) yield 'the totals of the ids that jobs hold'
}

function statesOf({ backlog, consumers }: Queue, job: IdHolder): string[] {
  const states: string[] = []
  backlog.search(searchOfEntry(job.index, [job.position]), ({ index, position, count }, part) => {
    if (index !== job.index || job.position < position || job.position >= position + count) return
    states.push(part === 'ready' ? 'waiting' : part === 'blocked' ? part : 'delayed')
  })
  for (const { open } of consumers.values()) {
    for (let row = open.startRow; row < open.endRow; row++)
      if (open.isOpen(row) && open.hasAt(row, job)) states.push('running')
  }
  return states
}
