extension Profile {
  /// Gems are installed programs and libraries. Ruby fails with a `LoadError` if one has gone, and nothing installs it again.
  /// Its archive in `cache` may be the last copy, from which `gem pristine` repairs it.
  static let rubyGems = Profile(
    name: "RubyGems", triedWith: "3.3, 4.0",
    places: ["$GEM_HOME", "$GEM_SPEC_CACHE", "~/.gem", "$XDG_DATA_HOME/gem", "$XDG_CACHE_HOME/gem"],
    manifests: ["Gemfile"], summary: "nothing", ownCleaner: "`gem cleanup` or `bundle clean`",
    layouts: [
      // The first list is any folder of installed gems. The others are the user's, with `credentials` and the sources' indexes.
      Layout(signs: [
        ["specifications", "gems"], ["=.gem"], ["=gem", "ruby"], ["=gem", "specs"], ["=gem", "credentials"],
      ])
    ])
}
