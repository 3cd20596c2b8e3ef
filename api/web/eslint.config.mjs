// What tsc does not find.
export default [{
    files: ['**/*.js', '**/*.mjs'],
    linterOptions: { reportUnusedDisableDirectives: 'error' },
    rules: {
        eqeqeq: ['error', 'always', { null: 'ignore' }], 'no-var': 'error', 'prefer-const': 'error', 'no-unused-vars': 'error',
        'no-unused-expressions': ['error', { allowShortCircuit: true, allowTernary: true }], 'no-eval': 'error', 'no-implied-eval': 'error',
        'no-shadow': 'error', 'no-fallthrough': 'error', 'no-dupe-keys': 'error', 'no-unreachable': 'error', 'no-constant-condition': 'error',
    },
}];
