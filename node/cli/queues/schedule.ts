/** `meshmq schedule`: manages the messages that the cluster publishes on a timer. */
import { type Command, Option } from 'commander'
import type { MissedPolicy, Schedule, ScheduleRule } from '../../../client/index.ts'
import { MeshError } from '../../../wire/errors.ts'
import { limits } from '../../../wire/limits.ts'
import { missedPolicies } from '../../../wire/model/schedule.ts'
import { addSessionOptions, type SessionOptions, withClient } from '../connect/connect.ts'
import { aboutBodies, addBodyOptions, type BodyOptions, readContent } from '../io/body.ts'
import { formatDuration, parseDuration } from '../io/duration.ts'
import { nameMatches } from '../io/name-pattern.ts'
import { example, formatBody, printJson, printLine, printNote, printTable } from '../io/output.ts'
import { collectHeader, parseInteger } from '../io/parse.ts'
import { bodyOf, describeBody } from '../io/print-message.ts'

interface ScheduleOptions extends SessionOptions {
  readonly json?: boolean
}

interface AddOptions extends ScheduleOptions, BodyOptions {
  readonly cron?: string
  readonly timeZone?: string
  readonly every?: number
  readonly topic?: string
  readonly queue?: string
  readonly missed?: MissedPolicy
  readonly header?: Readonly<Record<string, string>>
  readonly priority?: number
  readonly ttl?: number
}

export function addScheduleCommands(program: Command): void {
  const schedule = program.command('schedule').description('publish messages on a timer')
  const withId = (name: string, text: string) =>
    schedule.command(name).description(text).argument('<id>', 'id of the schedule')
  const list = schedule
    .command('ls')
    .alias('list')
    .description('list schedules with their next run')
    .argument('[pattern]', 'only schedules with such ids: * stands for any text')
    .option('--json', 'print a JSON array')
    .addHelpText('after', example('meshmq schedule ls'))
  addSessionOptions(list).action(listSchedules)
  const info = withId('info', 'show one schedule with its message and its last run')
    .option('--json', 'print a JSON object')
    .addHelpText('after', example('meshmq schedule info nightly'))
  addSessionOptions(info).action(showSchedule)
  addSessionOptions(addDefinitionOptions(withId('add', 'create a schedule, or replace it'))).action(addSchedule)
  const remove = withId('rm', 'remove a schedule; the messages that it has published stay')
    .alias('remove')
    .addHelpText('after', example('meshmq schedule rm nightly'))
  addSessionOptions(remove).action(async (id: string, options: SessionOptions) => {
    if (!(await withClient(options, (client) => client.unschedule(id)))) throw notFound(id)
  })
  const run = withId('run', "publish a schedule's message now; its next run stays as it is")
    .option('--json', 'print a JSON object: id')
    .addHelpText('after', example('meshmq schedule run nightly'))
  addSessionOptions(run).action(async (name: string, options: ScheduleOptions) => {
    const { id } = await withClient(options, (client) => client.runSchedule(name))
    await (options.json ? printJson({ id }) : printLine(`published ${id}`))
  })
  const pause = withId('pause', 'stop the runs of a schedule until it is resumed')
  addSessionOptions(pause.addHelpText('after', example('meshmq schedule pause nightly'))).action(
    (id: string, options: SessionOptions) => withClient(options, (client) => client.pauseSchedule(id)),
  )
  const resume = withId('resume', 'end a pause, or take over a schedule whose owner was removed')
  addSessionOptions(resume.addHelpText('after', example('meshmq schedule resume nightly'))).action(
    (id: string, options: SessionOptions) => withClient(options, (client) => client.resumeSchedule(id)),
  )
  schedule.addHelpText(
    'after',
    `
Examples:
  $ meshmq schedule add nightly --cron '30 2 * * *' --time-zone Europe/Berlin --queue reports
  $ meshmq schedule ls
  $ meshmq schedule run nightly`,
  )
}

function addDefinitionOptions(command: Command): Command {
  command
    .argument('[body]', 'text; - reads standard input (default: an empty string)')
    .option('--cron <expression>', 'five fields, or six with seconds first, or a nickname such as @daily')
    .option('--time-zone <zone>', 'time zone of --cron, such as Europe/Berlin (default: UTC)')
    .addOption(
      new Option('--every <duration>', 'an interval instead of --cron, such as 5m')
        .argParser(parseDuration(limits.scheduleEveryMsMin, limits.ageMsMax))
        .conflicts(['cron', 'timeZone']),
    )
    .option('--topic <topic>', 'publish on this topic')
    .addOption(new Option('-q, --queue <name>', 'send to this queue instead').conflicts('topic'))
    .addOption(
      new Option('--missed <runs>', 'which runs are made up for after an outage (default: last)').choices(
        missedPolicies,
      ),
    )
    .option('-H, --header <key=value>', "a header, also as 'Key: value'; repeatable", collectHeader)
    .option('--priority <n>', 'higher ones are handled first (default: 4)', parseInteger(0, limits.priorityMax))
    .option('--ttl <duration>', 'time to live of each message, such as 1h', parseDuration(1, limits.ageMsMax))
  return addBodyOptions(command)
    .option('--json', 'print the schedule as a JSON object')
    .addHelpText(
      'after',
      `
Examples:
  $ meshmq schedule add nightly '{"report":"sales"}' -j --cron '30 2 * * *' --queue reports
  $ meshmq schedule add heartbeat --every 30s --topic system.tick --missed none
${aboutBodies}`,
    )
}

async function addSchedule(id: string, argument: string | undefined, options: AddOptions): Promise<void> {
  const { topic, queue, missed, header: headers, priority, ttl: ttlMs } = options
  const rule = ruleOf(options)
  if (topic === undefined && queue === undefined)
    throw new MeshError('Validation', 'a schedule needs --topic or --queue')
  const content = await readContent(argument, options)
  if (content === undefined && options.jsonBody) {
    throw new MeshError('Validation', '--json-body needs a body: JSON has no empty value')
  }
  const { body, contentType } = content ?? { body: '' }
  const schedule = await withClient(options, async (client) => {
    await client.schedule(id, rule, { topic, queue, body, contentType, missed, headers, priority, ttlMs })
    return await client.getSchedule(id)
  })
  if (schedule === undefined) throw notFound(id)
  if (options.json) return printJson(asJson(schedule))
  await printLine(
    `${id}: ${describeRule(schedule)}, ${schedule.paused ? 'paused' : `next run at ${nextOf(schedule) ?? 'no time'}`}`,
  )
  if (schedule.problem !== undefined) printNote(schedule.problem.message)
}

function ruleOf({ cron, timeZone, every }: AddOptions): ScheduleRule {
  if (cron !== undefined) return { cron, timeZone }
  if (every !== undefined) return { everyMs: every }
  throw new MeshError('Validation', 'a schedule needs --cron or --every')
}

async function listSchedules(pattern: string | undefined, options: ScheduleOptions): Promise<void> {
  const all = await withClient(options, (client) => client.schedules())
  const schedules = all.filter(({ id }) => pattern === undefined || nameMatches(pattern, id))
  if (options.json) return printJson(schedules)
  if (schedules.length === 0) return printLine('no schedules')
  const rows = schedules.map((schedule) => {
    const { id, runs, problem } = schedule
    return [id, describeRule(schedule), destinationOf(schedule), nextOf(schedule) ?? '-', runs, problem?.message ?? '']
  })
  await printTable(['SCHEDULE', 'RULE', 'TO', 'NEXT', 'RUNS', 'PROBLEM'], rows, ['RULE', 'NEXT'])
}

async function showSchedule(id: string, options: ScheduleOptions): Promise<void> {
  const schedule = await withClient(options, (client) => client.getSchedule(id))
  if (schedule === undefined) throw notFound(id)
  if (options.json) return printJson(asJson(schedule))
  const { missed, priority, ttlMs, owner, lastRun, runs, skipped, problem, message } = schedule
  const fields: [string, string | number | undefined][] = [
    ...Object.entries({ rule: describeRule(schedule), to: destinationOf(schedule), missed, priority }),
    ['ttl', ttlMs === undefined ? undefined : formatDuration(ttlMs)],
    ['owner', owner || undefined],
    ['next', nextOf(schedule)],
    ['last', lastRun && `${lastRun.at.toISOString()}, message ${lastRun.id}`],
    ...Object.entries({ runs, skipped, problem: problem?.message }),
    ...Object.entries(message?.headers ?? {}).map(([name, value]): [string, string] => {
      return ['header', `${name}: ${formatBody(value)}`]
    }),
    ['body', message && describeBody(bodyOf(message))],
  ]
  const rows = fields.flatMap(([name, value]) => (value === undefined ? [] : [[name, value]]))
  await printTable(['SCHEDULE', id], rows)
}

function nextOf({ paused, dueAt }: Schedule): string | undefined {
  return paused ? 'paused' : dueAt?.toISOString()
}

function describeRule({ cron, timeZone = 'UTC', everyMs }: Schedule): string {
  return everyMs === undefined ? `${cron} (${timeZone})` : `every ${formatDuration(everyMs)}`
}

function destinationOf({ topic, queue }: Schedule): string {
  return topic === undefined ? `queue ${queue}` : `topic ${topic}`
}

function notFound(id: string): MeshError {
  return new MeshError('NotFound', `there is no schedule '${id}'`)
}

function asJson({ message, ...schedule }: Schedule): object {
  return {
    ...schedule,
    message: message && { body: bodyOf(message), headers: message.headers, contentType: message.contentType },
  }
}
