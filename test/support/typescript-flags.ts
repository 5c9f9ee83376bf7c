/** Node's flags for a child process that imports TypeScript files. It uses the compiled files that the tests have cached. */
export const typeScriptFlags = ['--import', new URL('../../scripts/register-typescript.js', import.meta.url).href]
