/**
 * The reference model of one flow. It has no counters, lists or budgets: after each step, `settle` applies the rules to
 * all jobs until nothing changes.
 */

export interface ModelJob {
  readonly parent: ModelJob | undefined
  readonly children: ModelJob[]
  continues: boolean
  /** The queue that has the job, or in which it has ended. */
  queue: string
  state: 'blocked' | 'waiting' | 'running' | 'completed' | 'dead' | 'gone'
  isCancelled?: boolean
}

const hasFailed = ({ state }: ModelJob) => state === 'dead' || state === 'gone'
const hasEnded = (job: ModelJob) => job.state === 'completed' || hasFailed(job)
const descendantsOf = (job: ModelJob): ModelJob[] => job.children.flatMap((child) => [child, ...descendantsOf(child)])

export class ModelFlow {
  /** In depth-first order. */
  readonly jobs: ModelJob[] = []
  /** Once a flow has ended, its dead letters are ordinary messages. */
  hasEnded = false

  constructor(shapes: readonly { depth: number; continues: boolean; queue: string }[]) {
    const path: ModelJob[] = []
    for (const { depth, continues, queue } of shapes) {
      const job: ModelJob = { parent: path[depth - 1], children: [], continues, queue, state: 'blocked' }
      job.parent?.children.push(job)
      this.jobs.push(job)
      path[depth] = job
    }
    this.settle()
  }

  settle(): void {
    for (const job of this.jobs.toReversed()) {
      if (job.state !== 'blocked' && job.state !== 'waiting') continue
      if (!job.continues && job.children.some(hasFailed)) job.state = 'dead'
      else job.state = job.children.every(hasEnded) ? 'waiting' : 'blocked'
    }
    this.hasEnded ||= this.jobs.every((job) => hasEnded(job) && (job.state !== 'dead' || job.children.length === 0))
  }

  endDelivery(job: ModelJob, how: 'accepted' | 'rejected' | 'failed'): void {
    if (how === 'accepted') job.state = 'completed'
    else job.state = job.isCancelled ? 'gone' : how === 'rejected' ? 'dead' : 'waiting'
  }

  redrive(job: ModelJob, to = job.queue, continuesParents = false): void {
    Object.assign(job, { state: 'waiting', queue: to, continues: job.continues || continuesParents })
  }

  resume(): void {
    for (const job of this.hasEnded ? [] : this.jobs.toReversed()) {
      if (job.state === 'dead' && (job.continues || !job.children.some(hasFailed))) this.redrive(job)
    }
  }

  remove(job: ModelJob): void {
    for (const each of descendantsOf(job)) {
      if (each.state === 'running') each.isCancelled = true
      else if (each.state !== 'completed') each.state = 'gone'
    }
    job.state = 'gone'
  }
}
