/** Translates RabbitMQ's `definitions.json` to the cluster's definitions, and lists what does not carry over. */

import type { Definitions } from '../../../../client/index.ts'
import { MeshError } from '../../../../wire/errors.ts'
import { virtualHostMetadataProblem } from '../../../../wire/model/management/metadata.ts'
import type { StepCounter } from '../../../../wire/model/policies/regex.ts'
import type { ChangeableSettings, QueueSettings } from '../../../../wire/model/queue-settings.ts'
import { prefixOf, ROOT_HOST, virtualHostProblem } from '../../../../wire/model/virtual-host.ts'
import type { FileHost, RabbitFile } from './file.ts'
import { Host, type Omission } from './host.ts'
import { translatePolicies } from './policies.ts'
import { Topology } from './topology.ts'
import { translateUsers } from './users.ts'

export { isRabbitFile, readRabbitFile } from './file.ts'
export type { Omission } from './host.ts'

/** RabbitMQ's global parameters that only describe the old cluster. They are skipped without being reported. */
const CLUSTER_LABELS = ['cluster_name', 'cluster_tags', 'internal_cluster_id', 'imported_definition_hash_value']

export interface Translation {
  readonly definitions: Required<Pick<Definitions, 'virtualHosts' | 'exchanges' | 'queues' | 'policies' | 'users'>> &
    Pick<Definitions, 'streams' | 'virtualHostMetadata'>
  readonly omissions: readonly Omission[]
}

/**
 * Translates a parsed RabbitMQ file to definitions for the cluster whose present definitions are `current`. With
 * `keepsOpen` no user is created, so that the cluster keeps its anonymous access. A node passes `counter`, which
 * bounds the work for regular expressions. Throws MeshError Validation or LimitExceeded.
 */
export async function translate(
  file: RabbitFile,
  current: Definitions,
  keepsOpen: boolean,
  { counter, closesNewHosts = false }: { readonly counter?: StepCounter; readonly closesNewHosts?: boolean } = {},
): Promise<Translation> {
  const omissions: Omission[] = []
  const existing = current.virtualHosts ?? []
  const accepted = file.hosts.filter((host) => isAccepted(host, existing, omissions))
  const virtualHosts = accepted.map(({ name }) => name).filter((name) => name !== ROOT_HOST)
  const prefixes = new Set([...existing, ...virtualHosts].map(prefixOf))
  // Merge each virtual host's metadata from the file into its current metadata. So omitted fields keep their values,
  // and an existing default queue type applies to the imported queues.
  const known = new Map(current.virtualHostMetadata?.map(({ name, ...metadata }) => [name, metadata]))
  const hosts = accepted.map(
    (host) =>
      new Host({ ...host, metadata: { ...known.get(host.name), ...host.metadata } }, prefixes, omissions, counter),
  )
  const virtualHostMetadata = hosts.flatMap(translateMetadata)
  const topology = new Topology(current)
  for (const host of hosts) topology.add(host)
  const policies = hosts.flatMap(translatePolicies)
  const queues = [...topology.imported.queue].map(([queue, boundTo]) => {
    const { durable = true, ...settings }: QueueSettings = topology.queues.get(queue)!
    return { queue, durable, settings: settings as ChangeableSettings, boundTo }
  })
  const streams = [...topology.imported.stream].map(([stream, boundTo]) => {
    return { stream, ...topology.streams.get(stream)!, boundTo }
  })
  const exchanges = [...topology.imported.exchange].map(([exchange, boundTo]) => {
    return { exchange, ...topology.exchanges.get(exchange), boundTo }
  })
  const newPrefixes = virtualHosts.filter((name) => !existing.includes(name)).map(prefixOf)
  const context = { hosts, prefixes, newPrefixes, existing: current.users ?? [], keepsOpen, closesNewHosts, omissions }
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
    definitions: {
      virtualHosts,
      ...(virtualHostMetadata.length > 0 && { virtualHostMetadata }),
      exchanges,
      queues,
      ...(streams.length > 0 && { streams }),
      policies,
      users,
    },
    omissions,
  }
}

function translateMetadata(host: Host): NonNullable<Definitions['virtualHostMetadata']> {
  const { name, metadata } = host.file
  const problem = virtualHostMetadataProblem(metadata)
  if (problem !== undefined) host.omit('virtual host', name, `its metadata is left out: ${problem}`)
  return problem === undefined && Object.keys(metadata).length > 0 ? [{ name, ...metadata }] : []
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
