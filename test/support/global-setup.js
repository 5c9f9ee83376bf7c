/** Vitest's main process loads a global setup without the workers' module hooks, so this file registers them first. */
import '../../scripts/register-typescript.js'

export const { setup } = await import('../cli/global-setup.ts')
