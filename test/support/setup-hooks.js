/**
 * The first setup file, which lets Node load the others and the tests. Vitest has registered its own module hooks by now,
 * so ours run before them. The imported file is evaluated once for each process, and this one for each test file.
 */
import '../../scripts/register-typescript.js'
