/** Quotes the arguments of commands that are printed for users to copy. */

/** For a POSIX shell, or on Windows for cmd.exe, which does not know single quotes. */
export function shellWord(word: string, platform: NodeJS.Platform = process.platform): string {
  if (platform !== 'win32') return /^[\w./,:@%+-]+$/.test(word) ? word : `'${word.replaceAll("'", `'\\''`)}'`
  // PowerShell reads a bare comma as a list. Backslashes escape only if a double quote follows them.
  return /^[\w./:\\+-]+$/.test(word) ? word : `"${word.replace(/(\\*)("|$)/g, '$1$1$2').replaceAll('"', '\\"')}"`
}
