/** The feature levels in ApiVersions (KIP-584), by which clients choose their protocols, and UpdateFeatures. */
import type { Response } from './codec/types.ts'
import { Code } from './errors.ts'
import type { Handler } from './request-context.ts'

const FEATURES = [
  { name: 'group.version', level: 1 },
  { name: 'transaction.version', level: 2 },
] as const

/** The machine version is the epoch of the features, so clients ignore outdated levels from a node that lags. */
export function featuresOf(machineVersion: number, requestVersion: number): Response<'ApiVersions'> {
  return {
    // List no supported features before ApiVersions v4, since those clients fail on a `minVersion` of 0.
    supportedFeatures: (requestVersion < 4 ? [] : FEATURES).map(({ name, level }) => ({
      name,
      minVersion: 0,
      maxVersion: level,
    })),
    finalizedFeaturesEpoch: machineVersion,
    finalizedFeatures: FEATURES.map(({ name, level }) => ({ name, minVersionLevel: level, maxVersionLevel: level })),
  }
}

/** Clients cannot change levels, so the request succeeds only if each feature already has the requested level. */
export const updateFeatures: Handler<'UpdateFeatures'> = ({ featureUpdates }) => {
  const levelOf = (feature: string) => FEATURES.find(({ name }) => name === feature)?.level ?? 0
  if (featureUpdates.every(({ feature, maxVersionLevel }) => maxVersionLevel === levelOf(feature))) {
    return { results: featureUpdates.map(({ feature }) => ({ feature })) }
  }
  const errorMessage = 'feature levels cannot be changed: meshmq raises them when all nodes run a release that has them'
  return { errorCode: Code.invalidUpdateVersion, errorMessage }
}
