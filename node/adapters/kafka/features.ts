/** The feature levels in ApiVersions (KIP-584), by which clients choose their protocols, and UpdateFeatures. */
import { featureVersions } from '../../../wire/features.ts'
import type { Response } from './codec/types.ts'
import { Code } from './errors.ts'
import type { Handler } from './request-context.ts'

/** The features that ApiVersions reports. A feature's level is 0 before machine version `since`, and then `level`. */
const FEATURES = [
  { name: 'group.version', level: 1, since: 6 },
  { name: 'transaction.version', level: 2, since: featureVersions.kafkaTransactionEpochs },
] as const

/** The machine version is the epoch of the features, so clients ignore outdated levels from a node that lags. */
export function featuresOf(machineVersion: number, requestVersion: number): Response<'ApiVersions'> {
  const finalized = FEATURES.filter(({ since }) => since <= machineVersion)
  return {
    // List no supported features before ApiVersions v4, since those clients fail on a `minVersion` of 0.
    supportedFeatures: (requestVersion < 4 ? [] : FEATURES).map(({ name, level }) => ({
      name,
      minVersion: 0,
      maxVersion: level,
    })),
    finalizedFeaturesEpoch: machineVersion,
    finalizedFeatures: finalized.map(({ name, level }) => ({ name, minVersionLevel: level, maxVersionLevel: level })),
  }
}

/** Clients cannot change levels, so the request succeeds only if each feature already has the requested level. */
export const updateFeatures: Handler<'UpdateFeatures'> = ({ featureUpdates }, { host }) => {
  const levelOf = (feature: string) =>
    FEATURES.find(({ name, since }) => name === feature && since <= host.publicFacts.version)?.level ?? 0
  if (featureUpdates.every(({ feature, maxVersionLevel }) => maxVersionLevel === levelOf(feature))) {
    return { results: featureUpdates.map(({ feature }) => ({ feature })) }
  }
  const errorMessage = 'feature levels cannot be changed: meshmq raises them when all nodes run a release that has them'
  return { errorCode: Code.invalidUpdateVersion, errorMessage }
}
