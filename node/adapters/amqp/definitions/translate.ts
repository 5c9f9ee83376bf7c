/** Translates RabbitMQ's `definitions.json` to the cluster's definitions, and lists what does not carry over. */
import { isDeepStrictEqual } from 'node:util'
import type { Definitions } from '../../../../client/index.ts'
import { MeshError } from '../../../../wire/errors.ts'
import { limits } from '../../../../wire/limits.ts'
import { covers } from '../../../../wire/model/permissions.ts'
import type { ChangeableSettings, QueueSettings, SettingChanges } from '../../../../wire/model/queue-settings.ts'
import { prefixOf, ROOT_HOST, virtualHostProblem } from '../../../../wire/model/virtual-host.ts'
import { isReplyAddress } from '../methods/reply-address.ts'
import type { FileHost, RabbitFile } from './file.ts'
import { Host, type Omission } from './host.ts'
import { type Overrides, translatePolicies } from './policies.ts'
import { applyStreamPolicies } from './stream-policies.ts'
import { Topology } from './topology.ts'
import { translateUsers } from './users.ts'

export { isRabbitFile, readRabbitFile } from './file.ts'
export type { Omission } from './host.ts'

/** RabbitMQ's global parameters that only describe the old cluster. They are skipped without being reported. */
const CLUSTER_LABELS = ['cluster_name', 'cluster_tags', 'internal_cluster_id', 'imported_definition_hash_value']

export interface Translation {
  readonly definitions: Required<Pick<Definitions, 'virtualHosts' | 'exchanges' | 'queues' | 'settings' | 'users'>> &
    Pick<Definitions, 'streams'>
  readonly omissions: readonly Omission[]
}

/**
 * Translates a parsed RabbitMQ file to definitions for the cluster whose present definitions are `current`. With
 * `keepsOpen` no user is created, so that the cluster keeps its anonymous access. Throws MeshError Validation.
 */
export async function translate(file: RabbitFile, current: Definitions, keepsOpen: boolean): Promise<Translation> {
  const omissions: Omission[] = []
  const existing = current.virtualHosts ?? []
  const accepted = file.hosts.filter((host) => isAccepted(host, existing, omissions))
  const virtualHosts = accepted.map(({ name }) => name).filter((name) => name !== ROOT_HOST)
  const prefixes = new Set([...existing, ...virtualHosts].map(prefixOf))
  const hosts = accepted.map((host) => new Host(host, prefixes, omissions))
  const topology = new Topology(current)
  for (const host of hosts) topology.add(host)
  for (const host of hosts) applyStreamPolicies(host, topology)
  const taken = new Set(current.settings?.map(({ queues }) => queues))
  const overrides = hosts.map((host) => {
    const { namespace } = host
    const isOwn = (name: string) => namespace.contains(name) && !isReplyAddress(namespace.localName(name))
    const queues = [...topology.queues].filter(([name]) => isOwn(name))
    return translateWithin(taken, host, new Map(queues), omissions)
  })
  const { settings, ownChanges } = fitOverrides(overrides, current)
  for (const name of ownChanges.keys()) if (!topology.imported.queue.has(name)) topology.imported.queue.set(name, [])
  const queues = [...topology.imported.queue].map(([queue, boundTo]) => {
    const { durable = true, ...own }: QueueSettings = topology.queues.get(queue)!
    return { queue, durable, settings: { ...own, ...ownChanges.get(queue) } as ChangeableSettings, boundTo }
  })
  const streams = [...topology.imported.stream].map(([stream, boundTo]) => {
    return { stream, ...topology.streams.get(stream)!, boundTo }
  })
  const exchanges = [...topology.imported.exchange].map(([exchange, boundTo]) => {
    return { exchange, ...topology.exchanges.get(exchange), boundTo }
  })
  const newPrefixes = virtualHosts.filter((name) => !existing.includes(name)).map(prefixOf)
  const context = { hosts, prefixes, newPrefixes, existing: current.users ?? [], keepsOpen, omissions }
  const users = await translateUsers(file.users, context)
  for (const host of hosts) {
    for (const { component, name } of host.file.parameters)
      host.omit('parameter', name, `'${component}' is not supported`)
  }
  for (const { name } of file.globalParameters) {
    if (!CLUSTER_LABELS.includes(name))
      omissions.push({ kind: 'global parameter', name, reason: 'it is not supported' })
  }
  for (const name of file.unknownSections) omissions.push({ kind: 'section', name, reason: 'it is not known' })
  return {
    definitions: { virtualHosts, exchanges, queues, ...(streams.length > 0 && { streams }), settings, users },
    omissions,
  }
}

function isAccepted({ name, isListed }: FileHost, existing: readonly string[], omissions: Omission[]): boolean {
  if (name === ROOT_HOST || existing.includes(name)) return true
  if (!isListed) {
    const problem = `the file uses the virtual host '${name}', which is neither in its 'vhosts' nor in the cluster`
    throw new MeshError('Validation', `nothing was imported: ${problem}`)
  }
  const problem = virtualHostProblem(name)
  if (problem !== undefined)
    omissions.push({ kind: 'virtual host', name, reason: `it is left out with all its items: ${problem}` })
  return problem === undefined
}

/**
 * Translates the policies of a virtual host within the cluster's limit of overrides. `taken` has the patterns and queue
 * names whose overrides count toward that limit. It gains the new patterns, and the queues that they match but that
 * need other settings. If those do not fit, the policies are translated without patterns instead.
 */
function translateWithin(
  taken: Set<string>,
  host: Host,
  queues: ReadonlyMap<string, QueueSettings>,
  omissions: Omission[],
): Overrides {
  const listed = omissions.length
  const overrides = translatePolicies(host, queues, true)
  const patterns = [...overrides.byPattern.keys()]
  const exceptions = [...overrides.byName.keys()].filter((name) => patterns.some((each) => covers(each, name)))
  const added = new Set([...patterns, ...exceptions].filter((each) => !taken.has(each)))
  if (taken.size + added.size <= limits.overridesMax) {
    for (const each of added) taken.add(each)
    return overrides
  }
  omissions.length = listed
  return translatePolicies(host, queues, false)
}

/**
 * Keeps the import within the cluster's limit on overrides. If overrides for single queues would exceed the limit,
 * their values are written into the queues' own settings instead. That has the same effect, unless an override by
 * pattern matches the queue, so such a queue keeps its override.
 */
function fitOverrides(all: readonly Overrides[], { settings: present = [] }: Definitions) {
  const byPattern = all.flatMap((each) => [...each.byPattern])
  const byName = all.flatMap((each) => [...each.byName])
  const needed = new Set([...present.map(({ queues }) => queues), ...[...byPattern, ...byName].map(([name]) => name)])
  const overrides = new Map(byPattern)
  const ownChanges = new Map<string, SettingChanges>()
  for (const [name, settings] of byName) {
    const isOverride = needed.size <= limits.overridesMax || byPattern.some(([pattern]) => covers(pattern, name))
    if (isOverride) overrides.set(name, { ...overrides.get(name), ...settings })
    else ownChanges.set(name, settings)
  }
  for (const name of all.flatMap(({ unlimited }) => unlimited))
    ownChanges.set(name, { ...ownChanges.get(name), maxAttempts: null })
  // An override that exists unchanged is left out, since setting it again would give it precedence over those that were
  // set after it.
  for (const { queues, settings } of present) {
    if (isDeepStrictEqual({ ...settings, ...overrides.get(queues) }, settings)) overrides.delete(queues)
  }
  return { settings: [...overrides].map(([queues, settings]) => ({ queues, settings })), ownChanges }
}
