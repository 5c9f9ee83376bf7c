/** Checks the arguments of the calls that export, compare and import definitions, and runs them. */

import { MeshError } from '../../wire/errors.ts'
import { featureVersions } from '../../wire/features.ts'
import type { Settings } from '../base/connect-options.ts'
import { flag } from '../base/option-values.ts'
import type { Session } from '../session.ts'
import { readDefinitions } from './definition-schema.ts'
import {
  type Definitions,
  type DefinitionsDiff,
  type DiffOptions,
  type ExportOptions,
  type ImportOptions,
  readCluster,
  withoutCredentials,
} from './definitions.ts'
import { diffDefinitions, importDefinitions } from './import-definitions.ts'

export async function runExport(session: Session, settings: Settings, options?: ExportOptions): Promise<Definitions> {
  const signal = session.signalOf('exportDefinitions', options, {
    known: ['credentials', 'signal'],
    tolerates: 'all',
  })
  const hasCredentials = flag('credentials', options?.credentials, true)
  await session.machineVersion.until(featureVersions.backups, 'definitions', settings.publishTimeoutMs, signal)
  const cluster = await readCluster(session, signal)
  return hasCredentials ? cluster.definitions : withoutCredentials(cluster)
}

export async function runDiff(
  session: Session,
  settings: Settings,
  definitions: Definitions,
  options?: DiffOptions,
): Promise<DefinitionsDiff> {
  const signal = session.signalOf('diffDefinitions', options, { known: ['prune', 'signal'] })
  const checked = readDefinitions(definitions)
  await session.machineVersion.until(featureVersions.backups, 'definitions', settings.publishTimeoutMs, signal)
  return await diffDefinitions(checked, session, settings, { prune: options?.prune, signal })
}

export async function runImport(
  session: Session,
  settings: Settings,
  definitions: Definitions,
  options?: ImportOptions,
): Promise<void> {
  const signal = session.signalOf('importDefinitions', options, {
    known: ['dryRun', 'prune', 'onPlan', 'signal'],
  })
  const { dryRun, prune, onPlan } = options ?? {}
  if (onPlan !== undefined && typeof onPlan !== 'function')
    throw new MeshError('Validation', 'onPlan must be a function')
  const checked = readDefinitions(definitions)
  await session.machineVersion.until(featureVersions.backups, 'definitions', settings.publishTimeoutMs, signal)
  await importDefinitions(checked, session, settings, { dryRun, prune, onPlan, signal })
}
