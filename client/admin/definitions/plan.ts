/**
 * Plans an import: compares definitions with those of the cluster, and works out what the import creates, changes and
 * prunes. It mirrors what the import's commands do in the state machine, and a property test holds the two together.
 */

import { defaults, limits } from '../../../wire/limits.ts'
import { defaultOf, LIMIT_NAMES, type LimitName } from '../../../wire/model/cluster-limits.ts'
import { withoutStrategy } from '../../../wire/model/dead-letter-strategy.ts'
import { VALUE_STORE } from '../../../wire/model/names.ts'
import { covers, overlaps } from '../../../wire/model/permissions/patterns.ts'
import { userNameOf } from '../../../wire/model/permissions/principal.ts'
import { plainPermissions } from '../../../wire/model/permissions/types.ts'
import { claimWarnings, patternWarnings } from '../../../wire/model/permissions/warnings.ts'
import { amqpDefaultsOf, type DefaultName, Protocol } from '../../../wire/model/protocol-defaults.ts'
import type { ClusterDefinitions, DefinitionChange, DefinitionKind, Definitions, FieldChange } from './definitions.ts'
import { type Fields, isSame, keyOf, type Row, rowsOf } from './rows.ts'
import { type Importer, spareLogin } from './spared-login.ts'
import { adviceFor, specificityOf, uncoveredLimits } from './uncovered-limits.ts'

type Queue = NonNullable<Definitions['queues']>[number]

export interface Plan {
  readonly changes: readonly DefinitionChange[]
  /** What the definitions ask for, and an import cannot do. */
  readonly problems: readonly string[]
  readonly warnings: readonly string[]
  /** The definitions to import. They name each pruned field with the value that unsets it. */
  readonly definitions: Definitions
  readonly removed: readonly Row[]
}

/** The values of unset fields, where these are not null. */
const unset: { readonly [Kind in DefinitionKind]?: Fields } = {
  queue: { durable: true },
  stream: {
    partitions: 1,
    segmentBytes: limits.segmentBytesMax,
    offload: false,
    keys: false,
    maxKeys: defaults.maxKeys,
    maxBytes: defaults.maxBytes,
    compacted: false,
    config: '',
  },
  exchange: { durable: true, autoDelete: false, internal: false, delayed: false, deduplicates: false },
  policy: { applyTo: 'all', priority: 0, amqpOnly: true },
  'operator policy': { applyTo: 'all', priority: 0, amqpOnly: true },
  schedule: { timeZone: 'UTC', missed: 'last', paused: false },
}

const SECRETS = /^(password$|scram$|tokens\.)/
/** Pruning leaves credentials, and what adapters store when they create a queue or stream. */
const NEVER_PRUNED = /^(password$|scram$|tokens\.|accessKeys\.|owner$|config$|amqp$|settings\.amqp$)/

/** Pruning spares the importer's login, and the last admin. */
export function planImport(
  given: Definitions,
  cluster: ClusterDefinitions,
  prune: readonly string[],
  importer: Importer,
): Plan {
  const { user } = importer
  const own = cluster.definitions.users?.find((each) => each.user === user)
  const isPruned = own !== undefined && prune.some((pattern) => covers(pattern, user))
  const [wanted, kept] = isPruned ? spareLogin(given, own, importer) : [given, []]
  const planner = new Planner(wanted, cluster, prune, user)
  const admin = planner.lostAdmin()
  const plan = (admin === undefined ? planner : new Planner(wanted, cluster, prune, user, admin)).plan()
  const changes = [...plan.changes, ...kept]
  const warnings = [...plan.warnings]
  if (kept.length > 0) warnings.push(`the user '${user}' keeps its present login and admin, since it imports`)
  if (admin !== undefined && prune.some((pattern) => covers(pattern, admin)))
    changes.push({ action: 'keep', kind: 'user', name: admin, fields: [] })
  return { ...plan, changes, warnings }
}

class Planner {
  readonly #wanted: Definitions
  readonly #cluster: ClusterDefinitions
  readonly #prune: readonly string[]
  readonly #user: string
  readonly #lastAdmin: string | undefined
  /** The rows by their keys: of the definitions, and of the cluster before and after the import. */
  readonly #file = new Map<string, Row>()
  readonly #before: ReadonlyMap<string, Row>
  readonly #after: Map<string, Row>
  /** The items of the definitions that the import replaces by others, or leaves out. */
  readonly #replaced = new Map<unknown, object[]>()
  readonly #changes: DefinitionChange[] = []
  readonly #removed: Row[] = []
  readonly #problems: string[] = []
  readonly #warnings = new Set<string>()

  constructor(
    wanted: Definitions,
    cluster: ClusterDefinitions,
    prune: readonly string[],
    user: string,
    lastAdmin?: string,
  ) {
    this.#wanted = wanted
    this.#cluster = cluster
    this.#prune = prune
    this.#user = user
    this.#lastAdmin = lastAdmin
    const context = [wanted, cluster.definitions]
    this.#before = new Map(Array.from(rowsOf(cluster.definitions, context), (row) => [keyOf(row), row]))
    this.#after = new Map(this.#before)
    for (const row of rowsOf(wanted, context)) {
      if (row.item !== undefined && this.#file.has(keyOf(row))) this.#problem(row, 'it is defined twice')
      this.#file.set(keyOf(row), row)
    }
    for (const [key, row] of this.#file) this.#compare(row, this.#before.get(key))
    for (const [key, row] of this.#before)
      if (!this.#file.has(key) && row.removal && this.#isPruned(row)) this.#remove(row)
    this.#checkReferences()
    this.#compareOverrideOrder()
  }

  /** Returns one of the cluster's admins, if the import would leave none. */
  lostAdmin(): string | undefined {
    const adminOf = (rows: ReadonlyMap<string, Row>) => {
      const trusting = new Set([...rows.values()].flatMap(({ kind, name }) => (kind === 'trust rule' ? name : [])))
      const canLogIn = ({ name, fields }: Row) =>
        trusting.has(name) || Object.entries(fields).some(([field, value]) => SECRETS.test(field) && value !== null)
      return [...rows.values()].find((row) => row.fields['rights.admin'] === true && canLogIn(row))?.name
    }
    return adminOf(this.#after) === undefined ? adminOf(this.#before) : undefined
  }

  plan(): Plan {
    const sections = Object.entries(this.#wanted).map(([name, items]) => [
      name,
      Array.isArray(items) ? items.flatMap((item) => this.#replaced.get(item) ?? [item]) : items,
    ])
    // Pruning never deletes a message, and so must not put a limit into effect that nobody has seen in the plan.
    const uncovered = uncoveredLimits(this.#before, this.#after)
    const ofUsers = (this.#wanted.users ?? []).flatMap((user) => [
      ...patternWarnings(user),
      ...claimWarnings(user.user, user, Boolean(user.trust?.length)),
    ])
    const isRefused = this.#prune.length > 0 && uncovered.length > 0
    return {
      changes: this.#changes,
      problems: [...this.#problems, ...(isRefused ? [...uncovered, adviceFor(uncovered)] : [])],
      warnings: [...this.#warnings, ...uncovered, ...ofUsers],
      definitions: Object.fromEntries(sections),
      removed: this.#removed,
    }
  }

  #compare(row: Row, present: Row | undefined): void {
    const { kind, name, item } = row
    if (kind === 'stream' && name === VALUE_STORE) return void this.#replaced.set(item, [])
    const fields: FieldChange[] = []
    const after: Record<string, unknown> = { ...present?.fields }
    let patched = item
    for (const field of Object.keys({ ...row.fields, ...present?.fields })) {
      const byDefault = unsetValueOf(row, field)
      const old = present?.fields[field] ?? byDefault
      const isNamed = field in row.fields
      const value = row.fields[field] ?? byDefault
      if (isSame(old, value)) continue
      const yields = this.#isProtocolDefault(row, field, old)
      if (!isNamed && !yields && (NEVER_PRUNED.test(field) || !this.#isPruned(row))) continue
      const isPossible = field !== 'settings.exclusive' && (!present || yields || canChange(present, field, old, value))
      if (!isPossible) {
        this.#problem(row, `an import cannot change ${field} from ${JSON.stringify(old)} to ${JSON.stringify(value)}`)
        continue
      }
      if (!isNamed && !yields) patched = withUnset(patched!, field, value)
      after[field] = value
      fields.push(
        SECRETS.test(field)
          ? { field, old: old && '(secret)', new: value && '(new secret)' }
          : { field, old: present ? old : null, new: value },
      )
    }
    if (kind === 'schedule' && this.#takesOverOrphan(row, present))
      fields.push({ field: 'orphaned', old: true, new: false })
    // A schedule keeps its owner if only its pause changes.
    const isSet =
      kind === 'schedule' && (fields.some(({ field }) => field !== 'paused') || this.#cluster.forbidden.has(name))
    if (isSet && !('owner' in row.fields) && after.owner !== this.#user) {
      fields.push({ field: 'owner', old: after.owner ?? null, new: this.#user })
      after.owner = this.#user
    }
    // An export has Redis's lists. Importing one unchanged would only make it permanent.
    const isList = kind === 'queue' && this.#cluster.lists.has(name)
    const { bindings = [], boundTo = [] } = (item ?? {}) as Queue
    const isBare = fields.length + bindings.length + boundTo.length === 0
    if (item) this.#replaced.set(item, isList && isBare ? [] : [patched!])
    // An override exists only while it has a setting.
    if (kind === 'override' && Object.values(after).every((value) => value === null)) {
      if (present) this.#remove(present)
      return
    }
    this.#after.set(keyOf(row), { ...row, fields: after })
    // The virtual host `/` and the limits always exist.
    const exists = present !== undefined || kind === 'limit' || (kind === 'virtual host' && name === '/')
    if (!exists || fields.length > 0) this.#changes.push({ action: exists ? 'change' : 'create', kind, name, fields })
  }

  /** An orphaned schedule stays so only if the file names its former owner, and that user is still missing. */
  #takesOverOrphan({ name, fields: { owner } }: Row, present: Row | undefined): boolean {
    if (!this.#cluster.orphaned.has(name)) return false
    const key = keyOf({ kind: 'user', name: userNameOf(String(owner ?? '')) })
    return owner !== present?.fields.owner || this.#before.has(key) || this.#file.has(key)
  }

  /** Whether the field has only the default of the protocol that created the object, which an import replaces. */
  #isProtocolDefault({ kind, name, item }: Row, field: string, old: unknown): boolean {
    const origin = this.#cluster.defaults.get(name)
    const isDefault = origin?.names.includes(field.split('.')[1] as DefaultName) === true
    if (kind !== 'queue') return kind === 'stream' && isDefault
    const { settings = {}, group } = item as Queue
    const protocol = (group ? undefined : amqpDefaultsOf(settings)?.protocol) ?? Protocol.sdk
    if (origin === undefined || origin.protocol === protocol) return false
    return isDefault || (field === 'settings.maxPriority' && old === null)
  }

  /** Whether pruning removes the object if the file lacks it, and otherwise the fields that the file lacks. */
  #isPruned(row: Row): boolean {
    const { kind, name, owners } = row
    if (owners !== undefined) {
      const owner = owners.map((key) => this.#before.get(key) ?? this.#file.get(key)).find(Boolean)
      // Only a built-in exchange has no row.
      return this.#isPruned(owner ?? { kind: 'exchange', name, fields: {} })
    }
    if (row.removal === undefined && kind !== 'exchange') return false
    if (!this.#prune.some((pattern) => covers(pattern, name))) return false
    if (kind === 'user' && name === this.#lastAdmin) {
      this.#warnings.add(`the user '${name}' is not pruned, since it is the last admin`)
      return false
    }
    if (kind === 'queue' && (this.#cluster.lists.has(name) || this.#before.get(keyOf(row))?.fields.durable === false))
      return false
    return !name.startsWith('meshmq.') || !['queue', 'stream', 'exchange'].includes(kind)
  }

  #remove(row: Row): void {
    const { kind, name, owners } = row
    const shown = owners === undefined ? [] : Object.entries(row.fields).filter(([, old]) => old !== null)
    this.#changes.push({
      action: 'remove',
      kind,
      name,
      fields: shown.map(([field, old]) => ({ field, old, new: null })),
    })
    this.#after.delete(keyOf(row))
    this.#removed.push(row)
  }

  /** Checks the references to removed objects that the cluster would not refuse, but that would lose messages or runs. */
  #checkReferences(): void {
    const removed = new Set(this.#removed.map(keyOf))
    for (const [key, row] of this.#after) {
      const { owner, alternate, 'settings.deadLetter': deadLetter } = row.fields
      const exchange = (alternate ?? (deadLetter as Fields | undefined)?.exchange) as string
      if (removed.has(keyOf({ kind: 'exchange', name: exchange }))) {
        this.#problem(
          row,
          `${alternate ? 'alternate' : 'settings.deadLetter'} names the exchange '${exchange}', which would be pruned`,
        )
      }
      if (!removed.has(keyOf({ kind: 'user', name: userNameOf(String(owner ?? '')) }))) continue
      if (this.#file.has(key)) this.#problem(row, `its owner '${owner}' would be pruned; name another owner`)
      else this.#warnings.add(`the schedule '${row.name}' will be paused, since its owner '${owner}' is pruned`)
    }
  }

  /** Of two overrides of equal rank, the one that was set last wins. An import sets them in the order of the file. */
  #compareOverrideOrder(): void {
    const namesOf = (rows: Iterable<[string, Row]>) =>
      [...rows].flatMap(([key, { kind, name }]) =>
        kind === 'override' && this.#before.has(key) && this.#after.has(key) ? name : [],
      )
    const before = namesOf(this.#before)
    const imported = namesOf([...this.#file].filter(([, { fields }]) => Object.keys(fields).length > 0))
    const after = [...before.filter((name) => !imported.includes(name)), ...imported]
    for (const name of isSame(before, after) ? [] : imported) {
      const [old, now] = [before, after].map((order) =>
        order
          .slice(0, order.indexOf(name))
          .filter((other) => specificityOf(other) === specificityOf(name) && overlaps(other, name))
          .sort(),
      )
      if (!isSame(old, now))
        this.#changes.push({ action: 'change', kind: 'override', name, fields: [{ field: 'winsOver', old, new: now }] })
    }
  }

  #problem({ kind, name, item }: Row, text: string): void {
    const [section, items] =
      Object.entries(this.#wanted).find(([, each]) => Array.isArray(each) && each.includes(item)) ?? []
    const subject = `the ${kind} '${name}'`
    this.#problems.push(`${section ? `${section}[${items.indexOf(item)}] (${subject})` : subject}: ${text}`)
  }
}

function unsetValueOf({ kind, name }: Row, field: string): unknown {
  if (kind === 'limit' && LIMIT_NAMES.includes(name as LimitName)) return defaultOf(name as LimitName)
  return unset[kind]?.[field] ?? null
}

/** Whether the commands of an import can give this field of an existing object the new value. */
function canChange({ kind, fields }: Row, field: string, old: unknown, value: unknown): boolean {
  if (kind === 'exchange') return field === 'protocol'
  if (field === 'settings.amqp') return isSame(withoutStrategy(old), withoutStrategy(value))
  if (kind === 'queue') return !['durable', 'group.stream', 'settings.maxPriority'].includes(field)
  if (kind !== 'stream' || field === 'segmentBytes' || (field === 'maxKeys' && !fields.keys)) return true
  if (['retention', 'compacted', 'config', 'amqp'].includes(field)) return false
  // A declaration only extends a stream. Null is a retention without this limit.
  return Number(value ?? Number.POSITIVE_INFINITY) > Number(old ?? Number.POSITIVE_INFINITY)
}

/** Returns a copy of the item that names the field, with the value by which a command unsets it. */
function withUnset(item: object, field: string, byDefault: unknown): object {
  const [, parent, child] = /^(\w+)\.(.*)$/s.exec(field) ?? []
  if (parent === undefined || child === undefined) return { ...item, [field]: byDefault }
  const none = parent === 'rights' && Object.hasOwn(plainPermissions, child) ? false : []
  const value = ['rights', 'denied', 'group'].includes(parent) ? none : null
  return { ...item, [parent]: { ...(item as Record<string, object>)[parent], [child]: value } }
}
