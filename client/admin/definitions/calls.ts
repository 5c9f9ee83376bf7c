/** Checks the arguments of the calls that export, compare and import definitions, and runs them. */

import { MeshError } from '../../../wire/errors.ts'
import type { Settings } from '../../base/connect-options.ts'
import { flag } from '../../base/option-values.ts'
import { rejectUnknown } from '../../base/options.ts'
import type { Session } from '../../session.ts'
import {
  type Definitions,
  type DefinitionsDiff,
  type DiffOptions,
  type ExportOptions,
  type ImportOptions,
  readCluster,
  withoutCredentials,
} from './definitions.ts'
import { diffDefinitions, importDefinitions } from './import.ts'
import { readDefinitions } from './schema.ts'

export async function runExport(session: Session, options?: ExportOptions): Promise<Definitions> {
  const signal = rejectUnknown('exportDefinitions', options, ['credentials', 'signal'])
  const hasCredentials = flag('credentials', options?.credentials, true)
  const cluster = await readCluster(session, signal)
  return hasCredentials ? cluster.definitions : withoutCredentials(cluster)
}

export async function runDiff(
  session: Session,
  settings: Settings,
  definitions: Definitions,
  options?: DiffOptions,
): Promise<DefinitionsDiff> {
  const signal = rejectUnknown('diffDefinitions', options, ['prune', 'signal'])
  const checked = readDefinitions(definitions)
  return await diffDefinitions(checked, session, settings, { prune: options?.prune, signal })
}

export async function runImport(
  session: Session,
  settings: Settings,
  definitions: Definitions,
  options?: ImportOptions,
): Promise<void> {
  const signal = rejectUnknown('importDefinitions', options, ['dryRun', 'prune', 'onPlan', 'signal'])
  const { prune, onPlan } = options ?? {}
  const dryRun = flag('dryRun', options?.dryRun, false)
  if (onPlan !== undefined && typeof onPlan !== 'function')
    throw new MeshError('Validation', 'onPlan must be a function')
  const checked = readDefinitions(definitions)
  await importDefinitions(checked, session, settings, { dryRun, prune, onPlan, signal })
}
