/** `meshmq job`: the progress and the results of the jobs of a queue that keeps results. */

import type { Command } from 'commander'
import type { FlowStatus, Job, JobStatus } from '../../../client/index.ts'
import { counted } from '../../../wire/counted.ts'
import { MeshError } from '../../../wire/errors.ts'
import { limits } from '../../../wire/limits.ts'
import { LISTED_JOBS_MAX } from '../../../wire/model/job.ts'
import { addSessionOptions, type SessionOptions, withClient, withStoppableClient } from '../connect/connect.ts'
import { parseDuration } from '../io/duration.ts'
import { example, formatBody, printJson, printLine, printTable } from '../io/output.ts'
import { parseInteger } from '../io/parse.ts'
import { describeBody } from '../io/print-message.ts'
import { selectorOf } from './message.ts'

interface JobOptions extends SessionOptions {
  readonly json?: boolean
  readonly dedupId?: boolean
}

const DEFAULT_WAIT_MS = 60_000

export function addJobCommands(program: Command): void {
  const job = program
    .command('job')
    .description('show the progress and the results of jobs, and resume flows')
    .addHelpText(
      'after',
      example(
        'meshmq job ls renders',
        "For 'ls', 'show', 'watch' and 'result' the queue needs the setting results, as in results=1h.",
      ),
    )
  const add = (name: string, text: string) =>
    job.command(name).description(text).argument('<queue>', 'name of the queue')
  const addForJob = (name: string, text: string) =>
    add(name, text)
      .argument('<id>', 'id of the message')
      .option('--dedup-id', 'name the job by the --dedup-id that it was published with')
  const list = add('ls', 'list running jobs with their progress, and the latest results')
    .alias('list')
    .option('--max <n>', 'maximum number of running jobs, and of results', parseInteger(1, LISTED_JOBS_MAX), 20)
    .option('--json', 'print a JSON array')
    .addHelpText('after', example('meshmq job ls renders'))
  addSessionOptions(list).action(listJobs)
  const show = addForJob('show', 'show the progress, the result or the error of one job, without waiting')
    .option('--json', 'print a JSON object')
    .addHelpText('after', example('meshmq job show renders qm2x9k4c-0-40960-17'))
  addSessionOptions(show).action(showJob)
  const status = addForJob(
    'status',
    'show whether a job is waiting, delayed, blocked, running, completed, failed or unknown',
  )
    .option('--json', 'print a JSON object')
    .addHelpText('after', example('meshmq job status renders qm2x9k4c-0-40960-17'))
  addSessionOptions(status).action(async (name: string, id: string, options: JobOptions) =>
    printFields(await withClient(options, (client) => client.queue(name).status(selectorOf(id, options))), options),
  )
  const watch = addForJob(
    'watch',
    'print the states and the progress of a job until it ends; fails unless it completes',
  )
    .option('--json', 'print a JSON object for each change')
    .addHelpText('after', example('meshmq job watch renders qm2x9k4c-0-40960-17'))
  addSessionOptions(watch).action(watchJob)
  const flow = addForJob('flow', 'show the flow that a job belongs to as a tree, with the state of each job')
    .option('--json', 'print a JSON object')
    .addHelpText('after', example('meshmq job flow reports qm2x9k4c-0-40960-17'))
  addSessionOptions(flow).action(showFlow)
  const resume = addForJob(
    'resume',
    'retry the failed jobs of the flow that a job belongs to; fails if some stay failed',
  )
    .option('--json', 'print a JSON object: resumed, gone and remaining')
    .addHelpText('after', example('meshmq job resume reports qm2x9k4c-0-40960-17'))
  addSessionOptions(resume).action(resumeFlow)
  const result = addForJob('result', 'wait until a job has ended, and print its result; fails if the job has failed')
    .option('--wait <duration>', 'how long to wait', parseDuration(1, limits.ageMsMax), DEFAULT_WAIT_MS)
    .option('--json', 'print a JSON object: id and result')
    .addHelpText('after', example('meshmq job result renders qm2x9k4c-0-40960-17 --wait 10m'))
  addSessionOptions(result).action(printResult)
}

async function listJobs(name: string, options: JobOptions & { readonly max: number }): Promise<void> {
  const jobs = await withClient(options, (client) => client.queue(name).jobs({ max: options.max }))
  if (options.json) return printJson(jobs)
  if (jobs.length === 0) return printLine('no running jobs, and no results')
  const rows = jobs.map((job) => [job.id, job.state, job.attempt, job.timestamp.toISOString(), summaryOf(job)])
  await printTable(['MESSAGE', 'STATE', 'ATTEMPT', 'SINCE', 'VALUE'], rows, ['MESSAGE', 'STATE'])
}

function summaryOf({ progress, result = progress, error, omitted }: Job | JobStatus): string {
  if (omitted !== undefined) return `(omitted: ${omitted})`
  return (error ?? (result === undefined ? '' : formatBody(result))).replace(/\s+/g, ' ')
}

async function showJob(name: string, id: string, options: JobOptions): Promise<void> {
  const job = await withClient(options, (client) => client.queue(name).job(selectorOf(id, options)))
  if (job === undefined)
    throw new MeshError(
      'NotFound',
      `the queue '${name}' neither runs ${id} nor has its result; try 'meshmq job status'`,
    )
  await printFields(job, options)
}

function watchJob(name: string, id: string, options: JobOptions): Promise<void> {
  return withStoppableClient(options, async (client, signal) => {
    for await (const status of client.queue(name).watch(selectorOf(id, options), { signal })) {
      const { state, attempt } = status
      const words = [state, attempt && `attempt ${attempt}`, summaryOf(status)]
      await (options.json ? printJson(status) : printLine(words.filter(Boolean).join('  ')))
      if (state === 'failed') throw new MeshError('Remote', `the job ${id} has failed`)
      if (state === 'unknown') throw new MeshError('NoResult', `the queue '${name}' has neither ${id} nor its result`)
    }
  })
}

async function showFlow(name: string, id: string, options: JobOptions): Promise<void> {
  const root = await withClient(options, (client) => client.queue(name).flowOf(selectorOf(id, options)))
  if (root === undefined) throw new MeshError('NotFound', `the queue '${name}' has no job ${id} in a flow`)
  await (options.json ? printJson(root) : printLine(treeLines(root, '').join('\n')))
}

function treeLines(job: FlowStatus, indent: string): string[] {
  const { id, queue = '(hidden)', state, reason, attempts, error, children } = job
  const failure = error === undefined ? '' : `  attempt ${attempts}: ${error.replace(/\s+/g, ' ')}`
  const line = `${indent}${id}  ${queue}  ${state}${reason === undefined || reason === state ? '' : ` (${reason})`}`
  return [line + failure, ...children.flatMap((child) => treeLines(child, `${indent}  `))]
}

async function resumeFlow(name: string, id: string, options: JobOptions): Promise<void> {
  const result = await withClient(options, (client) => client.queue(name).resumeFlow(selectorOf(id, options)))
  const { resumed, gone, remaining } = result
  await (options.json ? printJson(result) : printLine(`resumed ${counted(resumed, 'job')}`))
  const problems = [
    gone.length > 0 && `these jobs have no dead letter, and cannot run again: ${gone.join(', ')}`,
    remaining > 0 &&
      `${counted(remaining, 'job stays a dead letter', 'jobs stay dead letters')}: a consumer has them, their queue is gone, or a child stays failed`,
  ].filter(Boolean)
  if (problems.length > 0) throw new MeshError('Precondition', problems.join('; '))
}

function printFields(job: object, { json }: JobOptions): Promise<void> {
  if (json) return printJson(job)
  const textOf = (value: unknown) => (value instanceof Date ? value.toISOString() : formatBody(value))
  const lines = Object.entries(job).map(([field, value]) => `${field}: ${textOf(value)}`)
  return printLine(lines.join('\n'))
}

async function printResult(name: string, id: string, options: JobOptions & { readonly wait: number }): Promise<void> {
  const result = await withClient(options, (client) =>
    client.queue(name).result(selectorOf(id, options), { timeoutMs: options.wait }),
  )
  if (options.json) return printJson({ [options.dedupId ? 'dedupId' : 'id']: id, result })
  if (result !== undefined) await printLine(describeBody(result))
}
