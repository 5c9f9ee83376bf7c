/** `meshmq services`: lists the patterns that have responders, with the rates, latencies and errors of their requests. */
import { type Command, Option } from 'commander'
import type { Client, RequestFigures, Service, ServiceOrder, ServicePage } from '../../../client/index.ts'
import { counted } from '../../../wire/counted.ts'
import { MeshError } from '../../../wire/errors.ts'
import { errorOutcomes, errorsOf } from '../../../wire/model/management/request-counts.ts'
import { responderErrorText } from '../../../wire/model/management/services.ts'
import { addSessionOptions, type SessionOptions, withClient } from '../connect/connect.ts'
import { printJson, printLine, printNote, printTable } from '../io/output.ts'
import { oneLine } from '../io/terminal-text.ts'

/** The SDK's sort keys, by the values of `--sort`. */
const orders = {
  name: 'name',
  instances: 'instances',
  rate: 'rate',
  'in-flight': 'inFlight',
  errors: 'errors',
  latency: 'latency',
} as const satisfies Record<string, ServiceOrder>

interface ServicesOptions extends SessionOptions {
  readonly sort: keyof typeof orders
  readonly search?: string
  readonly instances?: boolean
  readonly json?: boolean
}

/** The number of services that one query asks for, which is the most that a node returns at once. */
const PAGE = 500
const FIGURES = ['RATE/S', 'IN-FLIGHT', 'P50', 'P99', 'ERRORS', 'ERROR-ANSWERS']
/** A note names at most this many topics without a responder. */
const TOPICS_NOTED = 10

export function addServicesCommand(program: Command): void {
  const command = program
    .command('services')
    .description('list the patterns that have responders, with instances, rates, latencies and errors')
    .addOption(new Option('--sort <column>', 'column to sort by').choices(Object.keys(orders)).default('name'))
    .option('--search <text>', 'only patterns that contain this text')
    .option('--instances', 'print a row for each responder')
    .option('--json', 'print a JSON object, with the services and their instances, and the topics without a responder')
    .addHelpText(
      'after',
      `
Examples:
  $ meshmq services --sort errors
  $ meshmq services --search price --instances

The figures cover about the last minute. P50 and P99 are estimates of the time until the reply,
or until the first chunk of a stream, and - without replies. If a node's figures are missing,
standard error says so, or the field incomplete. ERROR-ANSWERS counts errors with a code and data,
which are answers. LAST-ERROR needs the permission 'publish' or 'respond' for the request's topic.

The command needs the permission 'observe'. Without it, 'meshmq responders' shows who is alive.`,
    )
  addSessionOptions(command).action(listServices)
}

async function listServices(options: ServicesOptions): Promise<void> {
  const all = await withClient(options, (client) => fetchAll(client, options)).catch((error: unknown) => {
    if (!(error instanceof MeshError) || error.code !== 'Forbidden') throw error
    throw new MeshError(error.code, `${error.message}; 'meshmq responders PATTERN' shows who is alive`)
  })
  if (options.json) return printJson(all)
  const { services, withoutResponder, topicsWithoutResponder: topics = [], incomplete } = all
  if (services.length === 0) await printLine('no services')
  else if (options.instances) await printInstances(services)
  else {
    const rows = services.map((each) => [each.pattern, each.instanceCount, ...cellsOf(each), errorOf(each)])
    await printTable(['PATTERN', 'INSTANCES', ...FIGURES, 'LAST-ERROR'], rows, ['PATTERN'])
  }
  if (withoutResponder > 0) printNote(`requests without a responder in about the last minute: ${withoutResponder}`)
  for (const { topic, requests } of topics.slice(0, TOPICS_NOTED))
    printNote(`nobody responds to '${topic}': ${counted(requests, 'request')}`)
  if (topics.length > TOPICS_NOTED) printNote('more topics have no responder: --search and --json list them')
  if (incomplete.length > 0)
    printNote(`the figures are incomplete: requests of the clients of ${incomplete.join(', ')} are missing`)
}

async function printInstances(services: readonly Service[]): Promise<void> {
  const rows = services.flatMap((service) => {
    const { pattern, instances } = service
    // A service that has just lost its last responder must not vanish from the list.
    if (instances.length === 0) return [[pattern, '(none)', '-', '-', '-', ...cellsOf(service), '-', errorOf(service)]]
    return instances.map((each) => {
      const { client, user, node, session, address = '-' } = each
      return [pattern, client || '(no name)', user || '-', node, session, ...cellsOf(each), address, errorOf(each)]
    })
  })
  await printTable(['PATTERN', 'CLIENT', 'USER', 'NODE', 'SESSION', ...FIGURES, 'ADDRESS', 'LAST-ERROR'], rows, [
    'PATTERN',
    'ADDRESS',
  ])
  for (const { pattern, instances, instanceCount } of services) {
    if (instances.length < instanceCount)
      printNote(`'${pattern}' has ${instanceCount} instances; the ${instances.length} with the most errors are listed`)
  }
}

function cellsOf(figures: RequestFigures): (string | number)[] {
  const { perSecond, inFlight, p50Ms, p99Ms, answeredWithError = '-' } = figures
  const kinds = errorOutcomes.flatMap((name) => (figures[name] > 0 ? `${figures[name]} ${name}` : []))
  const errors = kinds.length > 1 ? `${errorsOf(figures)}: ${kinds.join(', ')}` : (kinds[0] ?? 0)
  const latencies = [p50Ms, p99Ms].map((ms) => (ms === undefined ? '-' : `${rounded(ms)}ms`))
  return [rounded(perSecond), inFlight, ...latencies, errors, answeredWithError]
}

function errorOf({ lastError }: RequestFigures): string {
  return lastError === undefined ? '-' : oneLine(responderErrorText(lastError))
}

/** Keeps two digits of a small value, so that a rare request does not show as a rate of 0. */
function rounded(value: number): number {
  return value < 10 ? Number(value.toPrecision(2)) : Math.round(value)
}

async function fetchAll(client: Client, { sort, search }: ServicesOptions): Promise<ServicePage> {
  const query = { sort: orders[sort], descending: sort !== 'name', search, limit: PAGE }
  // A service can move to the next page between two queries, and appear twice.
  const byPattern = new Map<string, Service>()
  const incomplete = new Set<string>()
  for (let offset = 0; ; offset += PAGE) {
    const page = await client.admin.services({ ...query, offset })
    for (const service of page.services) byPattern.set(service.pattern, service)
    for (const node of page.incomplete) incomplete.add(node)
    if (offset + PAGE >= page.total) return { ...page, services: [...byPattern.values()], incomplete: [...incomplete] }
  }
}
