/** The types of bundle-browser.js, for the tests. */
import type { BuildOptions } from 'esbuild'

export const forBrowsers: Pick<BuildOptions, 'platform' | 'target' | 'alias' | 'plugins'>
export function bundleSdk(dist: string): Promise<void>
