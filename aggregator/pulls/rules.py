"""The kinds of causes. They live in `aggregator.output`, because the analysis of CI logs needs them too."""

from aggregator.output.categories import CATEGORIES, Category, match_rule, normalize

__all__ = ["CATEGORIES", "Category", "match_rule", "normalize"]
