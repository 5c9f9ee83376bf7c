/**
 * The first setup file. Vitest has registered its own module hook by now, so ours runs before it. The imported file is
 * evaluated once for each process, and this one for each test file.
 */
import './fresh-copy.ts'
