/** Measures what a page downloads of the SDK, for the packaging check and a test. The manual states these limits. */
import path from 'node:path'
import { gzipSync } from 'node:zlib'
import { build } from 'esbuild'

/** The bytes that a page with a client loads at first, minified and gzipped. */
export const PAGE_BYTES_MAX = 112_000
/** The same for a file of contracts, which opens no connection. */
export const CONTRACTS_BYTES_MAX = 6_000

export interface FirstLoad {
  readonly bytes: number
  /** The modules that have code in it. */
  readonly modules: readonly string[]
}

/** `specifier` names the SDK, as a module in `folder` would. */
export async function pageSizes(specifier: string, folder: string): Promise<Record<'page' | 'contracts', FirstLoad>> {
  const importing = (names: string) => `import { ${names} } from ${JSON.stringify(specifier)}; console.log(${names})`
  return {
    page: await firstLoad(importing('connect'), folder, true),
    contracts: await firstLoad(
      importing('topic, eventTopic, callTopic, streamedCallTopic, queueContract'),
      folder,
      false,
    ),
  }
}

/** The entry chunk and the chunks that it imports statically. */
async function firstLoad(contents: string, resolveDir: string, splitting: boolean): Promise<FirstLoad> {
  const { outputFiles, metafile } = await build({
    stdin: { contents, resolveDir },
    absWorkingDir: resolveDir,
    outdir: 'out',
    platform: 'browser',
    format: 'esm',
    bundle: true,
    minify: true,
    splitting,
    metafile: true,
    write: false,
  })
  const chunks = new Set(['out/stdin.js'])
  for (const chunk of chunks) {
    for (const each of metafile.outputs[chunk]!.imports) if (each.kind === 'import-statement') chunks.add(each.path)
  }
  const files = outputFiles.filter((file) => chunks.has(`out/${path.basename(file.path)}`))
  const inputs = [...chunks].flatMap((chunk) => Object.entries(metafile.outputs[chunk]!.inputs))
  return {
    bytes: files.reduce((sum, file) => sum + gzipSync(file.contents).length, 0),
    modules: inputs.filter(([, { bytesInOutput }]) => bytesInOutput > 0).map(([name]) => name),
  }
}
