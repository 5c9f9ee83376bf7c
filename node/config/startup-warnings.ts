/** Logs the listening address at startup, and warns about settings that are valid but probably mistakes. */
import { readFileSync } from 'node:fs'
import type { AddressInfo } from 'node:net'
import path from 'node:path'
import { formatHostPort, isLoopbackHost } from './address.ts'
import { isShort, type NodeConfig } from './config.ts'
import type { BaseNodeOptions } from './options.ts'

/** `founded` is true if the data directory already belongs to a cluster. */
export function logStart(
  options: BaseNodeOptions,
  config: NodeConfig,
  bound: AddressInfo,
  { founded }: { readonly founded: boolean },
): void {
  const { advertise, dataDir, listen, logger } = config
  logger.info('the node listens', {
    address: formatHostPort({ host: bound.address, port: bound.port }),
    peersUse: advertise,
    dataDir,
  })
  if (isLoopbackHost(bound.address) && !isLoopbackHost(listen.host)) {
    const advice = 'correct the name (/etc/hosts), or listen on 0.0.0.0 or on an address of this machine'
    logger.warn(
      `no other machine can reach this node, because the name that it listens on resolves to loopback; ${advice}`,
      {
        name: listen.host,
        address: bound.address,
      },
    )
  }
  for (const [member, url] of Object.entries({
    ...options.cluster,
    ...(options.advertise && { [options.id]: options.advertise }),
  })) {
    if (!/^ws:\/\/(\[[^\]]*\]|[^:/]*)\/?$/i.test(url)) continue
    logger.warn('the URL of a member has no port, so port 80 is dialed', { member, url })
  }
  const secrets = [config.secret].flat()
  if (secrets.length > 1 && secrets.some(isShort))
    logger.warn('the node still accepts a short secret; remove it once all members use the long one')
  const volume = founded ? undefined : unmountedVolume(dataDir, readLines('/etc/fstab'), readLines('/proc/self/mounts'))
  if (volume === undefined) return
  logger.warn('the data directory is empty, and the volume that /etc/fstab has for it is not mounted', {
    dataDir,
    volume,
  })
}

/**
 * Returns the mount point of a volume that should contain the directory, if that volume is configured but not mounted.
 */
export function unmountedVolume(
  directory: string,
  configured: readonly string[],
  mounted: readonly string[],
): string | undefined {
  const isMounted = new Set(mounted.map(mountPointOf))
  const above = configured
    .filter((line) => !line.trimStart().startsWith('#'))
    .map(mountPointOf)
    .filter((point) => point?.startsWith('/') && isInside(path.posix.resolve(directory), point))
  return above.find((point) => !isMounted.has(point))
}

/** In a mount table such as /etc/fstab, the mount point is the second field, and a space is written as \040. */
function mountPointOf(line: string): string | undefined {
  const point = line.trim().split(/\s+/)[1]?.replaceAll('\\040', ' ')
  return point === undefined || point === '/' ? point : point.replace(/\/+$/, '')
}

function isInside(directory: string, point: string): boolean {
  return directory === point || directory.startsWith(point.endsWith('/') ? point : `${point}/`)
}

function readLines(file: string): string[] {
  try {
    return readFileSync(file, 'utf8').split('\n')
  } catch {
    return []
  }
}
