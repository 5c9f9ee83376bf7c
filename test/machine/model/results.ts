/** The results of jobs in the reference model. */
import type { JobReport } from '../../../wire/frames/job-reports.ts'
import type { ModelMessage, ModelQueue, ModelResult, ModelState, OpenMessage } from './state.ts'

/** The kinds of reports. */
const [STARTED, PROGRESS, VALUE, ERROR] = [1, 2, 3, 4]

/** `item` is the number of the report's item in the current frame. */
export function noteReport(model: ModelState, { queue, state }: OpenMessage, report: JobReport, item: number): void {
  const { kind, session, sequence, value: bytes, omitted } = report
  const isId = [session, sequence].every((part) => Number.isInteger(part) && part >= 1)
  if (model.settingOf(queue, 'results') === undefined || !isId || ![STARTED, PROGRESS, VALUE, ERROR].includes(kind))
    return
  const place = { index: model.index, position: model.frame * 2 ** 20 + 2 ** 19 + item, bytes: bytes.length }
  const value = omitted ?? (bytes.length > 65_536 ? 'too-large' : bytes.length > 0 ? place : undefined)
  state.job = { ...state.job, session, sequence }
  if (kind === PROGRESS && typeof value !== 'string') state.job.progress = value
  if (kind === VALUE) state.job.value = value
  if (kind === ERROR) state.job.error = value
  if (kind !== VALUE && model.machineVersion >= 10) model.reportedJobs.push(`${queue.name} ${session}-${sequence}`)
}

/** The message leaves its queue for good. */
export function endJob(model: ModelState, message: ModelMessage, state: ModelResult['state']): void {
  const job = message.state.is === 'open' ? message.state.job : undefined
  if (job !== undefined) store(model, message, state, job, state === 'completed' ? job.value : job.error)
}

/** A superseded job fails while it waits for its retry. */
export function endWaitingJob(model: ModelState, message: ModelMessage): void {
  store(model, message, 'failed', message.debounced!, undefined, message.lastError && { error: message.lastError })
}

function store(
  model: ModelState,
  message: ModelMessage,
  state: ModelResult['state'],
  { session, sequence }: Pick<ModelResult, 'session' | 'sequence'>,
  value: ModelResult['value'],
  error?: Pick<ModelResult, 'error'>,
): void {
  const { queue, index, position } = message
  const rule = model.settingOf(queue, 'results')
  if (rule === undefined) return
  // The attempt that a failure ends is counted already.
  const attempt = message.attempts + Number(state !== 'failed')
  const { timeMs, wallMs } = model
  forgetFailure(queue, message)
  const others = (queue.results ?? []).filter((each) => each.session !== session || each.sequence !== sequence)
  queue.results = [...others, { session, sequence, state, attempt, timeMs, wallMs, value, ...error, index, position }]
  if (queue.results.length > (rule.max ?? 100_000)) queue.results.shift()
  const omission = typeof value === 'string' && { omitted: value }
  const announced = model.machineVersion >= 6 && { result: { state, attempt, wallMs, value, ...error } }
  model.storedResults.push({
    type: 'resultStored',
    queue: queue.name,
    session,
    sequence,
    ...omission,
    evicted: 0,
    ...announced,
  })
}

/** The message is in the queue again. */
export function forgetFailure(queue: ModelQueue, { index, position }: Pick<ModelMessage, 'index' | 'position'>): void {
  queue.results &&= queue.results.filter((each) => {
    return each.state === 'completed' || each.index !== index || each.position !== position
  })
}

export function expireResults(model: ModelState): void {
  for (const queue of model.queues) {
    const { ttlMs = 0, max = 100_000 } = model.settingOf(queue, 'results') ?? {}
    const isYoung = ({ timeMs }: ModelResult) => Math.ceil((timeMs + ttlMs) / 1000) * 1000 > model.timeMs
    queue.results &&= queue.results.filter(isYoung).slice(-max)
  }
}
